//go:build postgres

package pgetcd_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// shared is the PostgreSQL server for tests that do not need to stop their database.
var shared struct {
	once sync.Once
	db   *testpostgres.Server
	err  error
}

func TestMain(m *testing.M) {
	code := m.Run()
	if shared.db != nil {
		shared.db.Remove()
	}
	if code == 0 {
		if err := testleak.Find(goleak.IgnoreAnyFunction("k8s.io/klog/v2.(*flushDaemon).run.func1")); err != nil {
			fmt.Fprintln(os.Stderr, "goroutines left behind:", err)
			code = 1
		}
	}
	os.Exit(code)
}

func database(t testing.TB) *testpostgres.Server {
	t.Helper()
	shared.once.Do(func() { shared.db, shared.err = testpostgres.Run() })
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.db
}

var schemas atomic.Int64

// newStore returns the configuration of an empty store in the shared database.
func newStore(t testing.TB) pgetcd.Config {
	t.Helper()
	return pgetcd.Config{Database: database(t).DSN(), Schema: fmt.Sprint("s", schemas.Add(1)), Progress: time.Second}
}

// start starts a server that is closed when the test ends.
func start(t testing.TB, c pgetcd.Config) *pgetcd.Server {
	t.Helper()
	s, err := pgetcd.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// client returns an in-process client, which is closed before the server.
func client(t testing.TB, s *pgetcd.Server) *clientv3.Client {
	c := s.Client()
	t.Cleanup(func() { _ = c.Close() }) // Close only cancels contexts.
	return c
}

// dial connects to the server over gRPC.
func dial(t testing.TB, s *pgetcd.Server) *clientv3.Client {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Serve(l))
	return connect(t, "http://"+l.Addr().String())
}

func connect(t testing.TB, endpoint string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: testwait.Timeout, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // An error from Close does not affect the test.
	return c
}

// must returns a function that takes a value and an error. The function fails the test if the error
// is not nil, and otherwise returns the value.
func must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func put(t testing.TB, c *clientv3.Client, key, value string) int64 {
	t.Helper()
	return must[*clientv3.PutResponse](t)(c.Put(t.Context(), key, value)).Header.Revision
}

// value returns a key's value, or an empty string if the key does not exist.
func value(t testing.TB, c *clientv3.Client, key string) string {
	t.Helper()
	r := must[*clientv3.GetResponse](t)(c.Get(t.Context(), key))
	if len(r.Kvs) == 0 {
		return ""
	}
	return string(r.Kvs[0].Value)
}

func wantError(t testing.TB, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}
