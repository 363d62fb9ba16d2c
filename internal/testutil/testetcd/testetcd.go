// Package testetcd runs an in-process etcd for a package's tests, or the PostgreSQL store if
// TEST_STORE=postgres is set. Key prefixes isolate the tests from each other.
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

// server is one of either kind.
type server struct {
	client   *clientv3.Client // without a socket
	endpoint string
	database string // where it is in one
	stop     func()
}

// shared by all tests of a package. It starts at its first use.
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
		t.Fatalf("the store of the tests: %v", shared.err)
	}
	return shared.server
}

// Client of the store, which starts at first use.
func Client(t testing.TB) *clientv3.Client {
	t.Helper()
	return sharedServer(t).client
}

// Endpoint is its URL, for clients that come over a socket.
func Endpoint(t testing.TB) string {
	t.Helper()
	return sharedServer(t).endpoint
}

// Embedded is the URL of an empty etcd, whatever the store of the tests is. It ends with the test.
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

// run an etcd on the data in dir. One that syncs keeps what it has confirmed, whatever
// happens.
func run(dir string, syncs bool) (*embed.Etcd, error) {
	cfg := embed.NewConfig()
	cfg.Dir, cfg.LogLevel, cfg.UnsafeNoFsync = dir, "fatal", !syncs
	cfg.WatchProgressNotifyInterval = 5 * time.Second // bookmarks follow it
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

// Stop ends it, once the tests are over.
func Stop() {
	if shared.server != nil {
		shared.stop()
	}
}
