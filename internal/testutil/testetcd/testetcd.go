// Package testetcd runs an in-process etcd for a package's tests. If TEST_STORE=postgres is set, it
// runs the PostgreSQL store instead. Each test has its own key prefix, which isolates it from other
// tests.
package testetcd

import (
	"errors"
	"net/url"
	"os"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
)

// server is a running etcd or PostgreSQL store.
type server struct {
	client   *clientv3.Client // an in-process client
	endpoint string
	database string // set only for a PostgreSQL store
	stop     func()
}

// shared is the store that all tests of a package use. It starts on first use.
var shared struct {
	sync.Once
	*server
	err error
}

func sharedServer(t testing.TB) *server {
	t.Helper()
	shared.Do(func() {
		start := startEtcd
		if OnPostgres() {
			start = startPostgres
		}
		shared.server, shared.err = start()
	})
	if shared.err != nil {
		t.Fatalf("starting the shared store: %v", shared.err)
	}
	return shared.server
}

// Client returns an in-process client for the shared store, which starts on first use.
func Client(t testing.TB) *clientv3.Client {
	t.Helper()
	return sharedServer(t).client
}

// Endpoint returns the URL of the shared store.
func Endpoint(t testing.TB) string {
	t.Helper()
	return sharedServer(t).endpoint
}

// Embedded returns the URL of an empty etcd, regardless of TEST_STORE. The etcd is stopped when the
// test ends.
func Embedded(t testing.TB) string {
	t.Helper()
	s, err := startEtcd()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.stop)
	return s.endpoint
}

func startEtcd() (*server, error) {
	dir, err := os.MkdirTemp("", "test-etcd-")
	if err != nil {
		return nil, err
	}
	etcd, err := run(dir, false)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	client := v3client.New(etcd.Server)
	return &server{client: client, endpoint: endpointOf(etcd), stop: func() {
		_ = client.Close() // it only cancels contexts
		etcd.Close()
		_ = os.RemoveAll(dir)
	}}, nil
}

// run starts an etcd with the data in dir. If syncs is true, it uses fsync, so acknowledged writes
// survive a crash.
func run(dir string, syncs bool) (*embed.Etcd, error) {
	cfg := embed.NewConfig()
	cfg.Dir, cfg.LogLevel, cfg.UnsafeNoFsync = dir, "fatal", !syncs
	cfg.WatchProgressNotifyInterval = 5 * time.Second // determines how often watch bookmarks advance
	any0 := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = any0, any0
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = any0, any0
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	etcd, err := embed.StartEtcd(cfg)
	if err != nil {
		return nil, err
	}
	select {
	case <-etcd.Server.ReadyNotify():
		return etcd, nil
	case <-time.After(time.Minute):
		return nil, errors.New("not ready after a minute")
	}
}

func endpointOf(etcd *embed.Etcd) string { return "http://" + etcd.Clients[0].Addr().String() }

// Stop stops the shared store. Call it after all tests have finished.
func Stop() {
	if shared.server != nil {
		shared.stop()
	}
}
