package repostore

import (
	"testing"
	"time"

	"k8s.io/apiserver/pkg/storage"
)

// In this test, an update is paused until its write intent expires. Another client then writes
// exactly the record that the update would have written. The server must not mistake that edit for
// the abandoned update. In particular, it must not apply the update's changes to the private part.
func TestAbandonedIntentIsIgnoredWhenItsCIDReturns(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	put := a.gates.stop("update.before-put")
	// The writer stays paused until its intent has expired.
	w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
	put.reached(t)
	a.clock.jump(time.Hour)
	b.hub.sweep(b.ctx(), synchronously)
	if left := b.keysBelow("intents"); len(left) > 0 {
		t.Fatalf("the expired intent is open: %q", left)
	}
	if _, err := b.label(b.ctx(), "o", "w2"); err != nil {
		t.Fatal(err)
	}
	b.repo.editExternally(recordKey("o"), widgetRecord("between"))
	b.deliverAll()
	b.repo.editExternally(recordKey("o"), widgetRecord("target"))
	b.deliverAll()
	if obj, _ := b.storedView("o"); !hasLabels(obj, "w2") || hasLabels(obj, "w1") || obj.Spec.Text != "target" {
		t.Errorf("labels %v, text %q, want the external edit without the abandoned write's label", obj.Labels, obj.Spec.Text)
	}
	// The paused update now resumes. Its putRecord call makes no commit, because the record already
	// has this content. The update was based on an old version of the object, and must not undo the
	// later changes.
	put.release()
	r := awaitResult(t, "the paused update", w1)
	obj, _ := converged(t, "o", b, a)
	if !hasLabels(obj, "w2") {
		t.Errorf("labels = %v, want w2", obj.Labels)
	}
	if r.err == nil && !hasLabels(obj, "w1") {
		t.Error("the update succeeded, but its label is missing")
	}
}

// In this test, a create request is paused until its write intent expires, and its record is later
// deleted. Another client then writes an identical record. That record must get a new object with a
// new UID.
func TestAbandonedCreateIsIgnoredWhenItsCIDReturns(t *testing.T) {
	w := newWorld(t)
	a, b := w.replica("A"), w.replica("B")
	put := a.gates.stop("create.before-put")
	w1 := start(func() (*widget, error) { return a.create(a.ctx(), aWidget("o", "target")) })
	put.reached(t)
	w.clock.jump(time.Hour)
	b.hub.sweep(b.ctx(), synchronously)
	put.release() // The put arrives late and creates the record.
	awaitResult(t, "the paused create", w1)
	for range 2 {
		w.repo.editExternally(recordKey("o"), nil)
		converged(t, "o", b, a)
		w.repo.editExternally(recordKey("o"), widgetRecord("target"))
		if obj, _ := converged(t, "o", b, a); obj == nil || obj.UID == "uid-o" {
			t.Fatalf("view of the recreated record = %+v, want a new UID", obj)
		}
	}
}

// A create request fails if an external client has already created a record with identical bytes.
// This holds even if that record has not been ingested yet.
func TestCreateFailsOverAnIdenticalUnseenRecord(t *testing.T) {
	w := newWorld(t)
	a, b := w.replica("A"), w.replica("B")
	put := a.gates.stop("create.before-put")
	w1 := start(func() (*widget, error) { return a.create(a.ctx(), aWidget("o", "base")) })
	put.reached(t)
	w.repo.editExternally(recordKey("o"), widgetRecord("base"))
	put.release()
	if r := awaitResult(t, "the create", w1); !storage.IsExist(r.err) {
		t.Fatalf("create returned %v, want AlreadyExists", r.err)
	}
	obj, _ := converged(t, "o", b, a)
	if obj == nil || obj.UID == "uid-o" {
		t.Errorf("view = %v, want a new UID for the external record", obj)
	}
}
