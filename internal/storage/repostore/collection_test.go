package repostore

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

const sideDID = "did:plc:carolcarolcarolcarolcarol"

// aCollection returns a collection of widgets with the given limit.
func aCollection(name string, most int) *Collection {
	yes, no := true, false
	return &Collection{
		Owner: metav1.OwnerReference{APIVersion: "test/v1", Kind: "Collection", Name: name, UID: types.UID("uid-" + name), Controller: &yes, BlockOwnerDeletion: &no},
		Label: "test/collection", Value: name, MaxItems: most,
	}
}

// collector is a replica with a second, non-default repository named "side".
type collector struct {
	*replica
	side *memRepo
	src2 *memSource
}

// collecting returns a new replica that also mounts the given repository as "side". Several
// replicas can share that repository.
func collecting(w *world, name string, side *memRepo, a Access) *collector {
	c := &collector{replica: w.replica(name), side: side, src2: newMemSource(side)}
	c.src2.stall()
	c.mountSide(a)
	return c
}

func (c *collector) mountSide(a Access, change ...func(*MountedRepo)) {
	m := MountedRepo{Workspace: c.ws, Name: "side", Repo: c.side, Source: c.src2, Access: a}
	for _, f := range change {
		f(&m)
	}
	c.hub.SetRepo(m)
	c.src2.Subscribe(c.side.did, c.s().receive)
}

func (c *collector) s() *mount { return c.hub.mountNamed(c.ws, "side") }

// deliverSide delivers and ingests the pending events of the "side" repository.
func (c *collector) deliverSide() {
	c.t.Helper()
	for c.src2.waiting() > 0 {
		c.src2.deliver(0, false)
	}
	if err := c.s().catchUp(c.ctx()); err != nil {
		c.t.Fatal(err)
	}
}

func (c *collector) collect(col *Collection) {
	c.hub.SetCollection(c.ws, "side", widgetCollection, col)
}

// names returns the names of the objects of the "side" repository, using a consistent list.
func (c *collector) names() []string {
	c.t.Helper()
	all, err := c.list(c.ctx())
	if err != nil {
		c.t.Fatal(err)
	}
	for name, obj := range all {
		if obj.Spec.Record.Repo != "side" {
			delete(all, name)
		}
	}
	return slices.Sorted(maps.Keys(all))
}

func (c *collector) members() Members {
	c.t.Helper()
	m, ok, err := c.hub.Members(c.ctx(), c.ws, "side", widgetCollection)
	if err != nil || !ok {
		c.t.Fatalf("members: %v, %v", ok, err)
	}
	return m
}

func (c *collector) shows(when string, names ...string) {
	c.t.Helper()
	if got := c.names(); !slices.Equal(got, names) {
		c.t.Errorf("%s: %q, want %q", when, got, names)
	}
}

func (c *collector) isChild(name string, of *Collection) {
	c.t.Helper()
	obj, _ := c.storedView(name)
	if obj == nil {
		c.t.Errorf("%s has no view", name)
		return
	}
	owner := metav1.GetControllerOf(obj)
	if of == nil && (owner != nil || len(obj.Labels) > 0) {
		c.t.Errorf("%s has the metadata %+v, want no owner or labels", name, obj.ObjectMeta)
	}
	if of != nil && (owner == nil || *owner.Controller != true || owner.UID != of.Owner.UID || obj.Labels[of.Label] != of.Value) {
		c.t.Errorf("%s has the metadata %+v, want the collection's owner reference and label", name, obj.ObjectMeta)
	}
}

func uri(rkey string) string { return objectdb.URIOf(sideDID, recordKey(rkey)).String() }

// A collection creates a child object for each existing or new record. It skips a record that is
// already bound to an object or was detached from one. It also skips a record whose name belongs to
// another object. When a record is deleted, its child is deleted too. If the record is recreated,
// it gets a new child.
func TestCollection(t *testing.T) {
	c := collecting(newWorld(t), "A", newMemRepo(sideDID), AccessReadWrite)
	for _, name := range []string{"one", "bound", "taken", "Not_A_Name", "detached"} {
		c.side.editExternally(recordKey(name), widgetRecord(name))
	}
	if _, err := c.create(c.ctx(), aWidget("taken", "mine")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"bound", "detached"} {
		if _, err := c.create(c.ctx(), following("by-"+name, "side", uri(name))); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.update(c.ctx(), "by-detached", "", func(w *widget) error { w.Spec.Record = widgetBinding{}; return nil }); err != nil {
		t.Fatal(err)
	}
	c.deliverSide()
	c.shows("before", "by-bound")
	col := aCollection("col", 100)
	c.collect(col)
	if c.members().Compared {
		t.Error("Compared = true before the resync, want false")
	}
	c.deliverSide()
	odd := objectdb.NameOf("Not_A_Name")
	c.shows("mounted", "by-bound", "one", odd)
	c.isChild("one", col)
	c.isChild("by-bound", nil)
	if obj, _ := c.storedView(odd); obj.Spec.Record.URI != uri("Not_A_Name") {
		t.Errorf("spec = %+v, want the record's URI", obj.Spec)
	}
	want := []Member{
		{URI: uri("Not_A_Name"), Name: odd, Child: true}, {URI: uri("bound"), Name: "by-bound"},
		{URI: uri("one"), Name: "one", Child: true}, {URI: uri("taken"), Name: "taken", Conflict: true},
	}
	got := c.members()
	for i := range got.Items {
		if i := &got.Items[i]; (i.CID == "") != i.Conflict {
			t.Errorf("member = %+v, want a CID unless it is a conflict", i)
		}
		got.Items[i].CID, got.Items[i].UID = "", ""
	}
	if !slices.Equal(got.Items, want) || !got.Compared || got.Beyond != 0 {
		t.Errorf("members = %+v, want %+v", got, want)
	}
	c.side.editExternally(recordKey("two"), widgetRecord("two"))
	c.side.editExternally(recordKey("one"), nil)
	c.shows("changed elsewhere", "by-bound", odd, "two")
	before, _ := c.storedView("two")
	c.side.editExternally(recordKey("two"), nil)
	c.deliverSide()
	c.side.editExternally(recordKey("two"), widgetRecord("again"))
	c.deliverSide()
	if again, _ := c.storedView("two"); again == nil || again.UID == before.UID || again.Spec.Text != "again" {
		t.Errorf("child of the recreated record = %+v, want a new UID and the new text", again)
	}
	c.isChild("two", col)
	if err := c.delete(c.ctx(), "taken"); err != nil {
		t.Fatal(err)
	}
	c.deliverSide()
	c.isChild("taken", col)
	if _, err := c.update(c.ctx(), "two", "", public("written", "l")); err != nil || c.side.value(recordKey("two"))["text"] != "written" {
		t.Errorf("update of a child: %v, want the record to change", err)
	}
	c.collect(nil)
	c.side.editExternally(recordKey("three"), widgetRecord("three"))
	c.deliverSide()
	c.shows("unmounted", "by-bound", odd, "taken", "two")
}

// A collection that has reached its limit creates no more children. The limit applies both to
// records from a resync and to records from events. A record that exceeds the limit gets its child
// as soon as the collection has capacity.
func TestCollectionBound(t *testing.T) {
	w := newWorld(t)
	side := newMemRepo(sideDID)
	c := collecting(w, "A", side, AccessReadWrite)
	for _, name := range []string{"a", "c", "d"} {
		side.editExternally(recordKey(name), widgetRecord(name))
	}
	col := aCollection("col", 2)
	c.collect(col)
	full := func(when string, beyond int, names ...string) {
		t.Helper()
		c.shows(when, names...)
		if m := c.members(); m.Beyond != beyond || len(m.Items) != len(names) {
			t.Errorf("%s: members = %+v, want %d items and %d waiting records", when, m, len(names), beyond)
		}
	}
	full("after the first resync", 1, "a", "c")
	side.editExternally(recordKey("b"), widgetRecord("b"))
	full("after a new record", 2, "a", "c")
	side.resetCounts()
	for range 3 {
		if err := c.s().catchUp(c.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	if n := side.count("prove"); n != 0 {
		t.Errorf("got %d requests for waiting records, want 0", n)
	}
	side.editExternally(recordKey("d"), nil)
	full("after a waiting record was deleted", 1, "a", "c")
	side.editExternally(recordKey("a"), nil)
	c.deliverSide()
	full("after a child was deleted", 0, "b", "c")
	for _, name := range []string{"e", "f", "g"} {
		side.editExternally(recordKey(name), widgetRecord(name))
	}
	full("full again", 3, "b", "c")
	more := *col
	more.MaxItems = 4
	c.collect(&more)
	c.deliverSide()
	full("after the limit was raised", 1, "b", "c", "e", "f")
	// A user can still bind an object to a record when the collection is full. That object counts
	// toward the limit.
	if _, err := c.create(c.ctx(), following("mine", "side", uri("g"))); err != nil {
		t.Fatal(err)
	}
	full("bound by name", 0, "b", "c", "e", "f", "mine")
	// A record cannot get a child while another object has its name. The collection must report
	// only this name conflict, even after a resync. It must not also report that the record is
	// waiting for capacity.
	if _, err := c.create(c.ctx(), aWidget("z", "mine")); err != nil {
		t.Fatal(err)
	}
	side.editExternally(recordKey("z"), widgetRecord("z"))
	c.deliverSide()
	c.s().progress.RequestResync("a test")
	c.deliverSide()
	if m := c.members(); m.Beyond != 0 || len(m.Items) != 6 || !m.Items[5].Conflict {
		t.Errorf("members = %+v, want 6 items, the last with a name conflict, and none waiting", m)
	}
	if err := c.delete(c.ctx(), "z"); err != nil {
		t.Fatal(err)
	}
	side.editExternally(recordKey("z"), nil)
	full("after the conflicting record was deleted", 0, "b", "c", "e", "f", "mine")
	// A new replica reaches the same state.
	side.editExternally(recordKey("h"), widgetRecord("h"))
	next := collecting(w, "B", side, AccessReadWrite)
	next.collect(&more)
	next.shows("the next start", "b", "c", "e", "f", "mine")
	if m := next.members(); m.Beyond != 1 {
		t.Errorf("members = %+v, want 1 waiting record", m)
	}
}

// The limit is exact. If two replicas both find capacity for one more record, only one creates an
// object.
func TestCollectionBoundOfTwoReplicas(t *testing.T) {
	w := newWorld(t)
	side := newMemRepo(sideDID)
	a, b := collecting(w, "A", side, AccessReadWrite), collecting(w, "B", side, AccessReadWrite)
	for _, r := range []*collector{a, b} {
		r.collect(aCollection("col", 1))
		r.deliverSide()
	}
	side.editExternally(recordKey("x"), widgetRecord("x"))
	side.editExternally(recordKey("y"), widgetRecord("y"))
	g := a.gates.stop("appear.before-write")
	first := start(func() (*widget, error) { return nil, a.store.ingest(a.ctx(), a.s(), recordKey("x"), ingestOptions{}) })
	g.reached(t)
	if err := b.store.ingest(b.ctx(), b.s(), recordKey("y"), ingestOptions{}); err != nil {
		t.Fatal(err)
	}
	g.release()
	if r := awaitResult(t, "A", first); r.err != nil {
		t.Fatal(r.err)
	}
	a.shows("both", "y")
	if m := a.members(); m.Beyond != 1 {
		t.Errorf("members = %+v, want 1 waiting record", m)
	}
}

// The children of a large repository are built from one export of the repository. When the limit is
// near, the remaining records are ingested one at a time. Records over the limit cause no PDS
// requests.
func TestCollectionOfABigRepository(t *testing.T) {
	w := newWorld(t)
	side := newMemRepo(sideDID)
	for i := range 400 {
		side.editExternally(recordKey(fmt.Sprintf("r%03d", i)), widgetRecord("x"))
	}
	c := collecting(w, "A", side, AccessRead)
	c.collect(aCollection("col", 200))
	names := c.names()
	if len(names) != 200 || names[199] != "r199" {
		t.Errorf("got %d objects, want r000 to r199: %v", len(names), names)
	}
	if m := c.members(); m.Beyond != 200 {
		t.Errorf("got %d waiting records, want 200", m.Beyond)
	}
	if n := side.count("prove"); n != limitMargin {
		t.Errorf("got %d proofs, want limitMargin", n)
	}
}

// In this test, etcd loses the stored objects (views). Each former child must be rebuilt with its
// old UID. It must rejoin the collection, even if the collection's limit was lowered. An object
// that a user bound explicitly must not become a child.
func TestWipedChildrenAreRebuilt(t *testing.T) {
	for _, n := range []int{3, 60} { // 3 records are ingested, and 60 are built from an export.
		w := newWorld(t)
		side := newMemRepo(sideDID)
		for i := range n {
			side.editExternally(recordKey(fmt.Sprintf("r%02d", i)), widgetRecord("x"))
		}
		a := collecting(w, "A", side, AccessReadWrite)
		if _, err := a.create(a.ctx(), following("mine", "side", uri("r01"))); err != nil {
			t.Fatal(err)
		}
		col := aCollection("col", 1000)
		a.collect(col)
		before := a.uids()
		if len(before) != n {
			t.Fatalf("got %d objects, want one for each record", len(before))
		}
		w.wipe()
		side.editExternally(recordKey("r00"), widgetRecord("edited meanwhile"))
		b := w.replica("B")
		next := &collector{replica: b, side: side, src2: newMemSource(side)}
		lower := *col
		lower.MaxItems = 1
		next.collect(&lower)
		next.mountSide(AccessReadWrite)
		if after := next.uids(); !maps.Equal(before, after) {
			t.Errorf("UIDs changed from %v\nto %v", before, after)
		}
		next.isChild("r00", col)
		next.isChild("r02", col)
		next.isChild("mine", nil)
		// Children of a collection that no longer exists are rebuilt without an owner.
		w.wipe()
		last := &collector{replica: w.replica("C"), side: side, src2: newMemSource(side)}
		last.collect(aCollection("another", 1000))
		last.mountSide(AccessReadWrite)
		if after := last.uids(); !maps.Equal(before, after) {
			t.Errorf("UIDs changed from %v\nto %v", before, after)
		}
		last.isChild("r00", nil)
	}
}

// A collection is being deleted, and one replica has not observed that yet. The replica must still
// create no children for the collection, whether it ingests single records or reads an export.
func TestClosedCollection(t *testing.T) {
	for _, n := range []int{1, 60} {
		w := newWorld(t)
		side := newMemRepo(sideDID)
		c := collecting(w, "A", side, AccessReadWrite)
		col := aCollection("col", 1000)
		if err := c.hub.CloseCollection(c.ctx(), c.ws, col.Owner.Name, col.Owner.UID); err != nil {
			t.Fatal(err)
		}
		for i := range n {
			side.editExternally(recordKey(fmt.Sprintf("r%02d", i)), widgetRecord("x"))
		}
		c.collect(col)
		c.shows("closed")
		if c.s().collection(widgetCollection) != nil {
			t.Error("the closed collection is still active")
		}
		resp, err := w.etcd.Get(t.Context(), w.prefix+"/uids/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil || resp.Count != 0 {
			t.Errorf("got %d identities and error %v, want none", resp.Count, err)
		}
	}
}
