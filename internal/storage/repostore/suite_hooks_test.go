package repostore

import (
	"context"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/component-base/featuregate"
	featuregatetesting "k8s.io/component-base/featuregate/testing"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

func setGate(t testing.TB, gate featuregate.Feature, on bool) {
	featuregatetesting.SetFeatureGateDuringTest(t, utilfeature.DefaultFeatureGate, gate, on)
}

// The "stored" method checks the raw value in etcd. The value must have a stamp, and the encoded
// object must have no resourceVersion.
func (e *suiteEnv) stored(ctx context.Context, t *testing.T, key string) {
	resp, err := e.client.KV.Get(ctx, suiteViews+key)
	if err != nil || len(resp.Kvs) == 0 {
		t.Fatalf("found no value at %s (%v)", key, err)
	}
	st, object, err := objectdb.OpenStamp(resp.Kvs[0].Value)
	if err != nil {
		t.Fatal(err)
	}
	if !st.Bound() || st.CID == "" || st.Rev == "" {
		t.Errorf("%s is not bound to a record: %+v", key, st)
	}
	obj, err := runtime.Decode(e.codec, object[len(valuePrefix):])
	if err != nil {
		t.Fatal(err)
	}
	if pod := obj.(*example.Pod); pod.ResourceVersion != "" || pod.SelfLink != "" { //nolint:staticcheck // SelfLink is deprecated, and must not be stored
		t.Errorf("the stored object has resourceVersion %q and selfLink %q", pod.ResourceVersion, pod.SelfLink) //nolint:staticcheck // as above
	}
}

// compact compacts etcd, and waits until the storage has detected the compaction.
func (e *suiteEnv) compact(ctx context.Context, t *testing.T, resourceVersion string) {
	rv, err := storage.APIObjectVersioner{}.ParseResourceVersion(resourceVersion)
	if err != nil {
		t.Fatal(err)
	}
	version, _, _, err := etcd3.Compact(ctx, e.client.Client, 0, int64(rv))
	if err != nil {
		_, _, _, err = etcd3.Compact(ctx, e.client.Client, version, int64(rv))
	}
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the store to notice the compaction", func() (bool, error) { return e.store.CompactRevision() == int64(rv), nil })
	if e.delegator != nil {
		await(t, "the cache to notice the compaction", func() (bool, error) { return e.delegator.CompactRevision() >= int64(rv), nil })
	}
}

// increaseRV advances etcd's revision.
func (e *suiteEnv) increaseRV(ctx context.Context, t *testing.T) int64 {
	resp, err := e.client.KV.Put(ctx, "increaseRV", "ok")
	if err != nil {
		t.Fatal(err)
	}
	return resp.Header.Revision
}

// The "calls" method verifies the cost of a list: how many objects the upstream store read, and how
// many etcd requests it made.
func (e *suiteEnv) calls(t *testing.T, pageSize, processed uint64) {
	if reads := e.upstream.reads(); reads != processed {
		t.Errorf("%d objects read, want %d", reads, processed)
	}
	requests := uint64(1)
	if pageSize != 0 {
		// If filtering leaves a page incomplete, the next request has twice the limit.
		const maxLimit = 10000
		limit := pageSize
		for sum := uint64(1); sum < processed; requests++ {
			limit = min(2*limit, maxLimit)
			sum += limit
		}
	}
	if got := e.kv.GetReadsAndReset() + e.kv.GetStreamReadsAndReset(); got != requests {
		t.Errorf("%d requests to etcd, want %d", got, requests)
	}
}

// noCalls is used instead of suiteEnv.calls in cached mode, where lists do not reach etcd.
func noCalls(*testing.T, uint64, uint64) {}

// keys returns the keys of all objects, for the size estimate.
func (e *suiteEnv) keys(ctx context.Context) ([]string, error) {
	resp, err := e.client.KV.Get(ctx, suiteViews+podPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return nil, err
	}
	keys := make([]string, 0, len(resp.Kvs))
	for _, kv := range resp.Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys, nil
}

// corruptError returns the error that the upstream store reports for a corrupt object. The error's
// type is not exported.
func corruptError(t *testing.T) error {
	fail := &atomic.Bool{}
	fail.Store(true)
	e := newSwitchTransformer(fail)
	_, _, err := etcd3.WithCorruptObjErrorHandlingTransformer(e).TransformFromStorage(t.Context(), nil, nil)
	if err == nil {
		t.Fatal("the failing transformer returned no error")
	}
	return err
}

// allowUnsafeDeletion allows the deletion of corrupt objects.
func allowUnsafeDeletion(t *testing.T) {
	setGate(t, features.AllowUnsafeMalformedObjectDeletion, true)
	etcd3.TestOnlySetFatalOnDecodeError(t, false)
}

// corruptLists disables range streams for the test cases that list corrupt objects. Those cases use
// etcd's namespace client, which does not support range streams.
func corruptLists(t *testing.T) {
	setGate(t, features.EtcdRangeStream, false)
}

var (
	_ storagetesting.KeyValidation   = (*suiteEnv)(nil).stored
	_ storagetesting.Compaction      = (*suiteEnv)(nil).compact
	_ storagetesting.IncreaseRVFunc  = (*suiteEnv)(nil).increaseRV
	_ storagetesting.CallsValidation = (*suiteEnv)(nil).calls
)
