package repostore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	plaintext "k8s.io/apiserver/pkg/storage/value/encrypt/identity"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// testQuota limits the number of objects in a workspace, and the size of each object.
type testQuota struct {
	*world
	mu     sync.Mutex
	limit  int
	bytes  int // the maximum size of one object, or 0 for no limit
	err    error
	taking map[string]bool
}

func (w *world) quota(limit int) (*testQuota, func(*HubConfig)) {
	r := &testQuota{world: w, limit: limit, taking: map[string]bool{}}
	return r, func(c *HubConfig) { c.Quota = r }
}

func (r *testQuota) set(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *testQuota) usedLocked(ctx context.Context) (int, error) {
	resp, err := r.etcd.Get(context.WithoutCancel(ctx), r.prefix+"/views"+r.key(""), clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return 0, err
	}
	n := len(r.taking)
	for _, kv := range resp.Kvs {
		if !r.taking[string(kv.Key)[len(r.prefix+"/views"):]] {
			n++
		}
	}
	return n, r.err
}

// Free implements Quota.
func (r *testQuota) Free(ctx context.Context, ws string) (int, int64, bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, err := r.usedLocked(ctx)
	bytes := int64(math.MaxInt64)
	if r.bytes > 0 {
		bytes = int64(r.bytes)
	}
	return max(0, r.limit-n), bytes, ws == r.ws, err
}

// Take implements Quota.
func (r *testQuota) Take(ctx context.Context, key string, size int) (func(int64), bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n, err := r.usedLocked(ctx); err != nil || n >= r.limit || r.bytes > 0 && size > r.bytes {
		return nil, false, err
	}
	r.taking[key] = true
	return func(revision int64) {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.taking, key)
		if resp, err := r.etcd.Get(context.WithoutCancel(ctx), r.prefix+"/views"+key); err != nil || (revision != 0) != (len(resp.Kvs) == 1 && resp.Kvs[0].ModRevision == revision) {
			r.t.Errorf("done for %s got the revision %d, which does not match etcd: %v %v", key, revision, resp, err)
		}
	}, true, nil
}

// names returns the names of the objects from a consistent list.
func (r *replica) names() (out []string) {
	r.t.Helper()
	all, err := r.list(r.ctx())
	if err != nil {
		r.t.Fatal(err)
	}
	for name := range all {
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}

// checkServed checks the names of the served objects. It also checks how many records are waiting
// for capacity.
func (r *replica) checkServed(when string, waiting int, names ...string) {
	r.t.Helper()
	if got := r.names(); !slices.Equal(got, names) {
		r.t.Errorf("%s: %q, want %q", when, got, names)
	}
	if st := r.m().state(); st.Beyond != waiting {
		r.t.Errorf("%s: got %d waiting records, want %d", when, st.Beyond, waiting)
	}
}

func (r *replica) put(names ...string) {
	for _, name := range names {
		r.repo.editExternally(recordKey(name), widgetRecord(name))
	}
}

// If a workspace's quota is exhausted, new records get no objects. These waiting records must not
// cause PDS requests or block reads. They get their objects as soon as there is capacity.
func TestWorkspaceQuota(t *testing.T) {
	w := newWorld(t)
	quota, with := w.quota(2)
	r := w.replica("A", with)
	r.put("a", "c", "d")
	r.checkServed("after the first resync", 1, "a", "c")
	r.put("b")
	r.checkServed("after a new record", 2, "a", "c")
	w.repo.resetCounts()
	for range 3 {
		if err := r.m().catchUp(r.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	if n := w.repo.count("prove"); n != 0 {
		t.Errorf("got %d requests for waiting records, want 0", n)
	}
	if _, err := r.update(r.ctx(), "a", "", public("written", "l")); err != nil {
		t.Errorf("update of an existing object: %v, want success", err)
	}
	w.repo.editExternally(recordKey("d"), nil)
	r.checkServed("after a waiting record was deleted", 1, "a", "c")
	if err := r.delete(r.ctx(), "a"); err != nil {
		t.Fatal(err)
	}
	r.deliverAll()
	r.checkServed("after an object was deleted", 0, "b", "c")
	r.put("e", "f")
	r.checkServed("full again", 2, "b", "c")
	r.m().progress.RequestResync("a test")
	r.checkServed("after another resync", 2, "b", "c")
	// The storage does not apply the quota to create requests, because an earlier layer checks
	// those requests.
	obj, err := r.create(r.ctx(), aWidget("g", "by the API"))
	if err != nil {
		t.Fatalf("create in a full workspace: %v, want success", err)
	}
	if obj.Name != "g" {
		t.Errorf("create = %+v, want the name g", obj)
	}
	quota.set(func() { quota.limit = 4 })
	r.deliverAll()
	r.checkServed("after the limit was raised", 1, "b", "c", "e", "g")
	next := w.replica("B", with)
	next.checkServed("the next start", 1, "b", "c", "e", "g")
	// While the free capacity is unknown, no object is created and no waiting record is lost.
	quota.set(func() { quota.err = errors.New("not counted yet") })
	if err := r.m().catchUp(r.ctx()); err == nil {
		t.Error("catchUp succeeded although the quota returned an error")
	}
	quota.set(func() { quota.err, quota.limit = nil, 5 })
	r.deliverAll()
	r.checkServed("after the quota recovered", 0, "b", "c", "e", "f", "g")
}

// If a record would exceed the workspace's byte quota, it gets no object until there is capacity.
func TestWorkspaceQuotaInBytes(t *testing.T) {
	w := newWorld(t)
	quota, with := w.quota(10)
	quota.bytes = 1
	r := w.replica("A", with)
	r.put("a")
	r.checkServed("too large", 1)
	quota.set(func() { quota.bytes = 0 })
	r.deliverAll()
	r.checkServed("after the limit was removed", 0, "a")
}

// A record that exceeds the byte quota does not prevent smaller records from getting objects. The
// server does not fetch the large record again until it fits.
func TestLargeRecordDoesNotBlockSmallerOnes(t *testing.T) {
	w := newWorld(t)
	quota, with := w.quota(10)
	quota.bytes = 1
	r := w.replica("A", with)
	for name, text := range map[string]string{"a": strings.Repeat("large ", 1000), "b": "small", "c": strings.Repeat("large ", 1000)} {
		w.repo.editExternally(recordKey(name), widgetRecord(text))
	}
	r.checkServed("full", 3)
	quota.set(func() { quota.bytes = 3000 })
	r.deliverAll()
	r.checkServed("with capacity for a small record", 2, "b")
	w.repo.resetCounts()
	r.deliverAll()
	r.deliverAll()
	if n := w.repo.count("prove"); n != 0 {
		t.Errorf("got %d requests for records that are known to be too large, want 0", n)
	}
	w.repo.editExternally(recordKey("a"), widgetRecord("small too"))
	r.deliverAll()
	r.checkServed("after a record shrank", 1, "a", "b")
	quota.set(func() { quota.bytes = 10000 })
	r.deliverAll()
	r.checkServed("with capacity for a large record", 0, "a", "b", "c")
}

var errUnreachable = errors.New("etcd is unreachable")

// unreachable is an etcd client whose reads fail.
type unreachable struct{ clientv3.KV }

func (unreachable) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return nil, errUnreachable
}

// In this test, etcd fails while the server counts the objects of one kind. The server must not
// forget the records that are waiting for capacity.
func TestWaitingRecordsSurviveACountError(t *testing.T) {
	c := collecting(newWorld(t), "A", newMemRepo(sideDID), AccessReadWrite)
	newStore(c.hub, storeConfig{raw: c.store.Interface, mapper: podMapper{}, resource: podResource, resourcePrefix: podPrefix, codec: widgetCodec, transformer: plaintext.NewEncryptCheckTransformer()})
	m := c.s()
	m.collected[widgetCollection] = &mountedCollection{Collection: *aCollection("col", 5)}
	widget, pod := recordKey("a"), atproto.Key{Collection: podCollection, RKey: "p"}
	m.overLimitLocked(widgetCollection).Add(widget, 0)
	m.overLimitLocked(podCollection).Add(pod, 0)
	gone := clientv3.NewCtxClient(t.Context())
	gone.KV, gone.Lease, gone.Watcher = unreachable{c.etcd.KV}, c.etcd.Lease, c.etcd.Watcher
	c.hub.db.Etcd = gone
	for range 20 { // Repeat, so that the map yields the kinds in both orders.
		if _, err := m.takeAdmissible(c.ctx()); !errors.Is(err, errUnreachable) {
			t.Fatalf("got %v, want errUnreachable", err)
		}
	}
	if m.overLimit[widgetCollection].Len() != 1 || m.overLimit[podCollection].Len() != 1 {
		t.Error("a waiting record was lost")
	}
}

// The server builds a large repository's objects from an export until the quota is exhausted. In
// this test, etcd then loses those objects, and the quota is lowered. All the objects must still be
// rebuilt with their old UIDs.
func TestWorkspaceQuotaWithALargeRepository(t *testing.T) {
	w := newWorld(t)
	quota, with := w.quota(200)
	r := w.replica("A", with)
	for i := range 400 {
		r.put(fmt.Sprintf("r%03d", i))
	}
	names := r.names()
	if len(names) != 200 || names[199] != "r199" || r.m().state().Beyond != 200 {
		t.Errorf("got %d objects, want r000 to r199 and 200 waiting records: %v, %+v", len(names), names, r.m().state())
	}
	if n := w.repo.count("prove"); n != 0 {
		t.Errorf("got %d proofs, want 0", n)
	}
	before := r.uids()
	if _, err := w.etcd.Delete(t.Context(), w.prefix+"/views/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}
	quota.set(func() { quota.limit = 50 })
	next := w.replica("B", with)
	if again := next.names(); !slices.Equal(again, names) {
		t.Errorf("got %d objects after the loss, want the same objects as before", len(again))
	}
	for name, uid := range next.uids() {
		if before[name] != uid {
			t.Errorf("the UID of %s changed", name)
		}
	}
	if st := next.m().state(); st.Beyond != 200 {
		t.Errorf("state = %+v, want 200 waiting records", st)
	}
}

// bytesQuota limits only bytes, so the number of objects that fit is not known in advance.
type bytesQuota struct{ *testQuota }

// Free implements Quota.
func (r bytesQuota) Free(ctx context.Context, ws string) (int, int64, bool, error) {
	n, _, limited, err := r.testQuota.Free(ctx, ws)
	return math.MaxInt, int64(n) * 1200, limited, err // a little more than the size of a widget
}

// In a large repository, records that exceed the quota cause no PDS requests. This holds even if
// they exceed only the byte quota.
func TestWorkspaceQuotaInBytesWithALargeRepository(t *testing.T) {
	w := newWorld(t)
	quota, _ := w.quota(100)
	r := w.replica("A", func(c *HubConfig) { c.Quota = bytesQuota{quota} })
	for i := range 300 {
		r.put(fmt.Sprintf("r%03d", i))
	}
	shows := func(when string, served, waiting int) {
		t.Helper()
		if n, st := len(r.names()), r.m().state(); n != served || st.Beyond != waiting {
			t.Errorf("%s: got %d objects and %d waiting records, want %d and %d", when, n, st.Beyond, served, waiting)
		}
	}
	shows("after the first resync", 100, 200)
	if n := w.repo.count("prove"); n != 0 {
		t.Errorf("got %d requests for waiting records, want 0", n)
	}
	quota.set(func() { quota.limit = 150 })
	r.deliverAll()
	shows("after the limit was raised", 150, 150)
}

// If a collection's records are waiting for capacity, the collection reports the cause. The cause
// is either the workspace's quota or the collection's own limit.
func TestCollectionInAFullWorkspace(t *testing.T) {
	w := newWorld(t)
	quota, with := w.quota(1)
	side := newMemRepo(sideDID)
	c := &collector{replica: w.replica("A", with), side: side, src2: newMemSource(side)}
	c.src2.stall()
	c.mountSide(AccessRead)
	for _, name := range []string{"a", "b", "c"} {
		side.editExternally(recordKey(name), widgetRecord(name))
	}
	c.collect(aCollection("col", 2))
	c.shows("full", "a")
	if m := c.members(); m.Beyond != 2 || !m.WorkspaceFull {
		t.Errorf("members = %+v, want 2 waiting records and WorkspaceFull", m)
	}
	if st := c.s().state(); st.Beyond != 0 {
		t.Errorf("state = %+v, want no waiting records, because the collection counts them", st)
	}
	quota.set(func() { quota.limit = 9 })
	c.deliverSide()
	c.shows("after the quota was raised", "a", "b")
	if m := c.members(); m.Beyond != 1 || m.WorkspaceFull {
		t.Errorf("members = %+v, want 1 waiting record without WorkspaceFull", m)
	}
	c.collect(nil)
	c.deliverSide()
	c.shows("no collection", "a", "b")
}
