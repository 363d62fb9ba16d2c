package testetcd

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
)

// OnPostgres reports whether the tests use the PostgreSQL store.
func OnPostgres() bool { return os.Getenv("TEST_STORE") == "postgres" }

func startPostgres() (*server, error) {
	db, err := testpostgres.Run()
	if err != nil {
		return nil, err
	}
	s, err := serve(pgetcd.Config{Database: db.DSN()})
	if err != nil {
		db.Remove()
		return nil, err
	}
	stop := s.stop
	s.stop = func() {
		stop()
		db.Remove()
	}
	return s, nil
}

// serve starts a PostgreSQL store and serves its etcd API on loopback.
func serve(c pgetcd.Config) (*server, error) {
	store, err := pgetcd.Start(context.Background(), c)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		store.Close()
		return nil, err
	}
	served, client := store.Serve(l), store.Client()
	return &server{client: client, database: c.Database, endpoint: "http://" + l.Addr().String(), stop: func() {
		_ = client.Close() // it only cancels contexts
		served()
		store.Close()
	}}, nil
}

var schemas atomic.Int64

// Fresh returns the URL of an empty PostgreSQL store that is stopped when the test ends.
func Fresh(t testing.TB, progress time.Duration) string {
	t.Helper()
	shared := sharedServer(t)
	s, err := serve(pgetcd.Config{Database: shared.database, Schema: fmt.Sprint("fresh", schemas.Add(1)), Progress: progress})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.stop)
	return s.endpoint
}
