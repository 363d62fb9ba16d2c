package repostore

import (
	"net/url"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
	"k8s.io/apiserver/pkg/storage/etcd3/testserver"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// runStore starts an empty etcd, or an empty store in PostgreSQL. The returned client counts its
// reads.
func (o suiteOptions) runStore(t *testing.T) *kubernetes.Client {
	if testetcd.OnPostgres() {
		return countingClient(t, testetcd.Fresh(t, o.progressNotify))
	}
	cfg := testserver.NewTestConfig(t)
	cfg.TickMs, cfg.ElectionMs = 10, 100 // Short timeouts let the single member become the leader quickly.
	// The upstream helper picks free ports in advance, so another process could take them before
	// etcd starts to listen.
	cfg.ListenClientUrls, cfg.ListenPeerUrls = freeURL(t), freeURL(t)
	cfg.AdvertiseClientUrls, cfg.AdvertisePeerUrls = cfg.ListenClientUrls, cfg.ListenPeerUrls
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	if o.progressNotify != 0 {
		cfg.WatchProgressNotifyInterval = o.progressNotify
	}
	return testserver.RunEtcd(t, cfg)
}

// countingClient returns a client with the same recorders as the client from upstream's RunEtcd.
func countingClient(t *testing.T, endpoint string) *kubernetes.Client {
	c, err := kubernetes.New(clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: testTimeout, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	recorder := storagetesting.NewKubernetesRecorder(c.Kubernetes)
	c.KV, c.Kubernetes = storagetesting.NewKVRecorder(c.KV, recorder), recorder
	return c
}

func freeURL(t *testing.T) []url.URL {
	addr, err := testport.Free()
	if err != nil {
		t.Fatal(err)
	}
	return []url.URL{{Scheme: "http", Host: addr}}
}
