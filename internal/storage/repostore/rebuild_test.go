package repostore

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// viewRevisions returns the number of views at each mod revision.
func (w *world) viewRevisions() map[int64]int {
	w.t.Helper()
	resp, err := w.etcd.Get(w.t.Context(), w.prefix+"/views/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		w.t.Fatal(err)
	}
	out := map[int64]int{}
	for _, kv := range resp.Kvs {
		out[kv.ModRevision]++
	}
	return out
}

// If etcd has no stored objects (views) at startup, the server builds them from one export of the
// repository. It sends no request for an individual record. Each object must get its own etcd
// revision. If objects shared a revision, a watch from that revision could miss some of them
// (invariant I7 in doc.go).
func TestRebuildGivesEachViewARevision(t *testing.T) {
	w := newWorld(t)
	const records = 200
	for i := range records {
		w.repo.editExternally(recordKey(fmt.Sprintf("r%03d", i)), widgetRecord("x"))
	}
	r := w.replica("A")
	if all, err := r.list(r.ctx()); err != nil || len(all) != records {
		t.Fatalf("got %d objects and error %v, want one object for each record", len(all), err)
	}
	if revisions := w.viewRevisions(); len(revisions) != records {
		t.Errorf("got %d distinct revisions, want %d", len(revisions), records)
	}
	if n := w.repo.count("prove"); n > 0 {
		t.Errorf("got %d proofs, want 0", n)
	}
}

func TestPublisherSkipsOnlyTheCreationOfARebuiltView(t *testing.T) {
	w := newWorld(t)
	for i := range rebuildMin {
		w.repo.editExternally(recordKey(fmt.Sprint("r", i)), widgetRecord("x"))
	}
	r := w.replica("A")
	_, err := r.list(r.ctx())
	require.NoError(t, err)
	require.NoError(t, r.setPhase(r.ctx(), "r0", "Changed"))

	var skipped []bool
	for events := range r.hub.db.Etcd.Watch(t.Context(), r.hub.db.Keys.Views()+"/", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		require.NoError(t, events.Err())
		for _, e := range events.Events {
			skipped = append(skipped, createdInSync(e))
		}
		if len(skipped) > rebuildMin {
			break
		}
	}
	require.Equal(t, append(slices.Repeat([]bool{true}, rebuildMin), false), skipped)
}

func TestStartListsAFewRecords(t *testing.T) {
	w := newWorld(t)
	w.repo.editExternally(recordKey("only"), widgetRecord("x"))
	r := w.replica("A")
	if all, err := r.list(r.ctx()); err != nil || len(all) != 1 {
		t.Fatalf("got %d objects and error %v, want 1 object", len(all), err)
	}
	if proofs, exports := w.repo.count("prove"), w.repo.count("export"); proofs != 1 || exports != 0 {
		t.Errorf("got %d proofs and %d exports, want 1 proof and no export", proofs, exports)
	}
}

// A rebuild must create no objects from an export that is older than the watermark. The exported
// records may have been deleted in the meantime.
func TestRebuildFromAnExportBehindTheWatermark(t *testing.T) {
	w := newWorld(t)
	for i := range 50 {
		w.repo.editExternally(recordKey(fmt.Sprintf("r%02d", i)), widgetRecord("x"))
	}
	a, b := w.replica("A"), w.replica("B")
	held, commit, err := w.repo.Export(t.Context(), []string{widgetCollection})
	if err != nil {
		t.Fatal(err)
	}
	w.repo.editExternally(recordKey("r42"), nil)
	if all, err := b.list(b.ctx()); err != nil || len(all) != 49 {
		t.Fatalf("got %d objects and error %v, want 49 objects", len(all), err)
	}
	w.wipe() // Now only the watermark shows that the export is outdated.
	rb := &rebuilder{Store: a.store, m: a.m(), held: held, export: objectdb.Export{Rev: commit.Rev}}
	if err := rb.all(t.Context(), slices.Collect(maps.Keys(held))); err != nil {
		t.Fatal(err)
	}
	if views := w.keysBelow("views"); len(views) > 0 || len(rb.left) != 50 {
		t.Errorf("got %d views and %d records left to ingest, want 0 and 50", len(views), len(rb.left))
	}
}

// In this test, two records map to the same object name, and the objects are rebuilt. The record
// that previously had the name must keep it. The other record gets no object while the name is
// taken.
func TestRebuildWithANameCollision(t *testing.T) {
	w := newWorld(t)
	a := w.replica("A")
	for i := range 40 {
		w.repo.editExternally(recordKey(fmt.Sprintf("r%02d", i)), widgetRecord("x"))
	}
	w.repo.editExternally(recordKey("followed"), widgetRecord("followed"))
	a.deliverAll()
	bindUnderAnotherName(t, a, "followed", "another")
	before := a.uids()
	w.repo.editExternally(recordKey("another"), widgetRecord("its name is taken"))
	w.wipe()
	b := w.replica("B")
	after := b.uids()
	if len(after) != len(before) || after["r00"] != before["r00"] {
		t.Errorf("UIDs changed from %v\nto %v", before, after)
	}
}

// After its event stream was interrupted, the server checks whether the repository has a new
// commit. If there is none, the server does not list the records. It must list them if it missed a
// commit or if stored objects (views) were lost.
func TestGapIsClosedByTheHead(t *testing.T) {
	r := newReplicaWithObject(t)
	for what, c := range map[string]struct {
		before func()
		want   bool
	}{
		"nothing was missed": {func() {}, false},
		"a commit was missed": {func() {
			r.src.disconnect()
			r.repo.editExternally(recordKey("o"), widgetRecord("missed"))
		}, true},
		"a view was lost": {func() { r.m().progress.RequestResync("a test lost it") }, true},
	} {
		r.repo.resetCounts()
		c.before()
		r.src.reconnect()
		r.deliverAll()
		if _, g := r.m().progress.Tasks(); g.Open() {
			t.Errorf("%s: the gap is open: %s", what, g.Reason)
		}
		if compared := r.repo.count("list")+r.repo.count("export") > 0; compared != c.want {
			t.Errorf("%s: listed or exported = %v, want %v", what, compared, c.want)
		}
	}
	if w, _ := r.storedView("o"); w == nil || w.Spec.Text != "missed" {
		t.Errorf("view = %+v, want the missed edit", w)
	}
}
