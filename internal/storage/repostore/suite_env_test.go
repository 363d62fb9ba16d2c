package repostore

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.uber.org/zap"
	"k8s.io/apimachinery/pkg/api/apitesting"
	"k8s.io/apimachinery/pkg/runtime/schema"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	"k8s.io/apiserver/pkg/storage/etcd3"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

var podResource = schema.GroupResource{Resource: "pods"}

const podPrefix = "/pods/"

// suiteOptions configures the environment of one case.
type suiteOptions struct {
	progressNotify time.Duration // etcd's progress notification interval, or 0 for the default
	indexed        bool          // the cache indexes spec.nodeName and the namespace
	clusterScoped  bool          // the cache's keys have no namespace
	upstreamOnly   bool          // transformer overrides apply only to the upstream store
	bareKeys       bool          // keys in errors omit the views prefix
	created        bool          // Create waits until the cache and the watches have the object
}

// suiteEnv is the environment of one test case. It has a real etcd, a real PDS, the upstream store,
// and a Store that wraps the upstream store. In cached mode, it also has the Cacher and its
// delegator.
type suiteEnv struct {
	suiteOptions
	client *kubernetes.Client
	lists  *storagetesting.KubernetesRecorder
	kv     *storagetesting.KVRecorder
	pds    *suitePDS
	hub    *Hub
	codec  *failingCodec

	failTransform atomic.Bool
	views         *switchTransformer // the Store's transformer
	upstream      *switchTransformer // the upstream store's transformer, which is separate so that its reads can be counted

	store     *Store
	delegator *cacher.CacheDelegator // nil in raw mode
	clock     *cacheClock            // the Cacher's clock
	watches   seenWatches

	point atomic.Pointer[func(string) bool] // the hub's failpoint
}

// upstreamStore is the part of the etcd3 store that the tests use.
type upstreamStore interface {
	storage.Interface
	Close()
}

func newSuiteEnv(t *testing.T, o suiteOptions, cached bool) *suiteEnv {
	e := &suiteEnv{
		suiteOptions: o, client: o.runStore(t),
		codec: &failingCodec{Codec: apitesting.TestCodec(podCodecs, examplev1.SchemeGroupVersion)},
	}
	t.Cleanup(func() { _ = e.client.Close() })
	e.views, e.upstream = newSwitchTransformer(&e.failTransform), newSwitchTransformer(&e.failTransform)

	// The hub has a separate etcd client, because the suite counts every read that the upstream
	// store's client makes.
	own := e.newClient(t)
	e.lists, e.kv = recordKeys(e.client)
	e.pds = newSuitePDS(t)
	// Before a consistent read, the hub waits up to EventWait for missing events and then starts a
	// resync. A resync would advance etcd's revision, which the suite checks. A long wait is safe,
	// because the test repositories send an event for every commit.
	e.hub = NewHub(HubConfig{Etcd: own.Client, Prefix: suitePrefix, Replica: "suite", EventWait: time.Minute, PutTimeout: putTimeout, IntentTerm: intentTerm})
	e.hub.failpoint = func(point string) bool {
		f := e.point.Load()
		return f != nil && (*f)(point)
	}
	e.store = newStore(e.hub, storeConfig{
		raw: e.newUpstream(t), mapper: podMapper{}, resource: podResource, resourcePrefix: podPrefix, codec: e.codec, transformer: e.views,
	})
	if cached {
		// Create the Cacher before anything advances etcd's revision, because the suite watches
		// from revision 1.
		e.delegator = e.newDelegator(t)
	}
	e.hub.SetMountsLoaded()
	e.runHub(t, own.Client)
	return e
}

// The "under" method returns the storage under test.
func (e *suiteEnv) under() suiteStore {
	if e.delegator != nil {
		return suiteStore{e.delegator, e}
	}
	return suiteStore{e.store, e}
}

func (e *suiteEnv) newClient(t testing.TB) *kubernetes.Client {
	c, err := kubernetes.New(clientv3.Config{Endpoints: e.client.Endpoints(), DialTimeout: 10 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (e *suiteEnv) newUpstream(t testing.TB) upstreamStore {
	client, prefix := e.client, e.hub.db.Keys.Views()
	if e.bareKeys {
		client, prefix = e.newClient(t), ""
		client.KV = namespace.NewKV(client.KV, suiteViews)
		client.Watcher = namespace.NewWatcher(client.Watcher, suiteViews)
	}
	versioner := storage.APIObjectVersioner{}
	compactor := etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil)
	t.Cleanup(compactor.Stop)
	s, err := etcd3.New(client, compactor, e.codec, newPod, newPodList, prefix, podPrefix, podResource,
		objectdb.WithoutStamp(e.upstream), etcd3.NewDefaultLeaseManagerConfig(), etcd3.NewDefaultDecoder(e.codec, versioner), versioner)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// runHub runs the hub until the test ends. It waits until the publisher is elected. The election
// advances etcd's revision, so it must finish before the suite checks that revision.
func (e *suiteEnv) runHub(t testing.TB, etcd *clientv3.Client) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- e.hub.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("hub: %v", err)
		}
	})
	await(t, "the publisher to be elected", func() (bool, error) {
		resp, err := etcd.Get(ctx, e.hub.db.Keys.Prefix+"/elections/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		return err == nil && resp.Count > 0, err
	})
}

// await is like the function "eventually", but also fails the test if the condition returns an
// error.
func await(t testing.TB, what string, done func() (bool, error)) {
	t.Helper()
	eventually(t, what, func() bool {
		ok, err := done()
		if err != nil {
			t.Fatalf("waiting for %s: %v", what, err)
		}
		return ok
	})
}
