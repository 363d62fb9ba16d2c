package repostore

import (
	"testing"
	"time"
)

// In this test, a record is edited, and an ingest reads the edit. The edit is reverted before the
// ingest writes to etcd. The ingest must not apply the edit that it read. The events for the edit
// and the revert have already been handled, so nothing would correct the object later.
func TestBackAndForthUnderAnIngest(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	a.repo.editExternally(recordKey("o"), widgetRecord("between"))
	write := b.gates.stop("ingest.before-write")
	late := start(func() (*widget, error) { return b.get(b.ctx(), "o") })
	write.reached(t)
	a.repo.editExternally(recordKey("o"), widgetRecord("base"))
	a.deliverAll()
	b.deliverAll()
	write.release()
	if r := awaitResult(t, "the read", late); r.err != nil || r.obj.Spec.Text != "base" {
		t.Errorf("GET: %q, %v, want the reverted text", r.obj.Spec.Text, r.err)
	}
	converged(t, "o", a, b)
}

// In this test, an ingest reads etcd and is paused. The write intent of an update then expires and
// is removed, but the update still commits its record. Next, the ingest reads and applies that
// record. When the update resumes, it must still apply its changes to the private part.
func TestLatePutUnderAnIngest(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	record := b.gates.stop("ingest.before-record")
	late := start(func() (*widget, error) {
		return nil, b.store.ingest(b.ctx(), b.m(), recordKey("o"), ingestOptions{wait: true})
	})
	record.reached(t)
	put := a.gates.stop("update.before-put")
	w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
	put.reached(t)
	a.clock.jump(time.Hour)
	b.hub.sweep(b.ctx(), synchronously)
	if left := b.keysBelow("intents"); len(left) > 0 {
		t.Fatalf("the expired intent is open: %q", left)
	}
	view := a.gates.stop("update.before-view")
	put.release() // The put is committed, and the owner is paused again.
	view.reached(t)
	record.release()
	if r := awaitResult(t, "the ingest", late); r.err != nil {
		t.Fatal(r.err)
	}
	view.release()
	awaitResult(t, "the writer", w1)
	if obj, _ := converged(t, "o", b, a); !hasLabels(obj, "w1") || obj.Spec.Text != "target" {
		t.Errorf("labels %v, text %q, want both parts of the update", obj.Labels, obj.Spec.Text)
	}
}
