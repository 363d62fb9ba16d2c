package repostore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Each test in this file covers one transaction condition or check. The test orders its steps so
// that only this condition or check prevents an incorrect result.

// watermarkRevision returns the watermark's mod revision.
func (r *replica) watermarkRevision(t *testing.T) int64 {
	t.Helper()
	_, sn, err := r.store.db.ReadByRecord(r.ctx(), r.ws, objectdb.URIOf(testDID, recordKey("o")), nil)
	if err != nil {
		t.Fatal(err)
	}
	return sn.WatermarkRevision
}

// ingestCounting delivers all of r's events, and returns the number of proofs requested from the
// PDS.
func ingestCounting(t *testing.T, r *replica) int {
	t.Helper()
	r.repo.resetCounts()
	r.deliverAll()
	return r.repo.count("prove")
}

// A replica also receives events for the records that it created or updated itself. Those events
// must not cause a PDS request or change the watermark.
func TestEventsForOwnWritesAreCheap(t *testing.T) {
	r := newReplicaWithObject(t)
	watermark := r.watermarkRevision(t)
	if _, err := r.create(r.ctx(), aWidget("p", "x")); err != nil {
		t.Fatal(err)
	}
	if n := ingestCounting(t, r); n != 0 {
		t.Errorf("got %d proofs after a create, want 0", n)
	}
	if _, err := r.update(r.ctx(), "p", "", public("y", "l")); err != nil {
		t.Fatal(err)
	}
	if n := ingestCounting(t, r); n != 0 {
		t.Errorf("got %d proofs after an update, want 0", n)
	}
	if err := r.delete(r.ctx(), "p"); err != nil {
		t.Fatal(err)
	}
	r.deliverAll()
	if now := r.watermarkRevision(t); now != watermark {
		t.Errorf("the watermark was written at revision %d, want no write", now)
	}
}

// In this test, a record is created and deleted, and two replicas receive both events. The first
// replica raises the watermark in etcd. The second replica must not write the watermark again.
func TestShortLivedRecordRaisesTheWatermarkOnce(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	a.repo.editExternally(recordKey("p"), widgetRecord("p"))
	a.repo.editExternally(recordKey("p"), nil)
	a.deliverAll()
	watermark := a.watermarkRevision(t)
	b.deliverAll()
	if now := b.watermarkRevision(t); now != watermark {
		t.Errorf("the watermark was written again at revision %d", now)
	}
}

// If the stored object (view) is newer than an event, the event must not change the object
// (invariant I6 in doc.go).
func TestEventBehindTheView(t *testing.T) {
	r := newReplicaWithObject(t)
	r.repo.editExternally(recordKey("o"), widgetRecord("edited"))
	if obj, err := r.get(r.ctx(), "o"); err != nil || obj.Spec.Text != "edited" {
		t.Fatal(obj, err)
	}
	if _, err := r.update(r.ctx(), "o", "", public("new", "l")); err != nil {
		t.Fatal(err)
	}
	_, before := r.storedView("o")
	r.src.deliver(0, false) // Deliver only the event for the external edit.
	if err := r.m().catchUp(r.ctx()); err != nil {
		t.Fatal(err)
	}
	if obj, st := r.storedView("o"); obj.Spec.Text != "new" || st.Rev != before.Rev {
		t.Errorf("got text %q at rev %s, want the new text at rev %s", obj.Spec.Text, st.Rev, before.Rev)
	}
}

// In this test, an ingest reads a record and is then paused. Another replica deletes the record and
// its object. When the ingest resumes, it must not recreate the object. The fence key in etcd must
// prevent that, even though no full resync has run.
func TestFenceStopsALateIngestWithoutAResync(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	a.repo.editExternally(recordKey("p"), widgetRecord("p"))
	write := b.gates.stop("ingest.before-write")
	late := start(func() (*widget, error) {
		return nil, b.store.ingest(b.ctx(), b.m(), recordKey("p"), ingestOptions{wait: true})
	})
	write.reached(t)
	watermark := a.watermarkRevision(t)
	a.deliverAll()
	if err := a.delete(a.ctx(), "p"); err != nil {
		t.Fatal(err)
	}
	if a.watermarkRevision(t) != watermark {
		t.Fatal("the watermark changed, so the test would not exercise the fence")
	}
	write.release()
	if r := awaitResult(t, "the late ingest", late); r.err != nil {
		t.Fatal(r.err)
	}
	if obj, _ := b.storedView("p"); obj != nil {
		t.Errorf("the late ingest recreated the deleted object with UID %s", obj.UID)
	}
}

// RaiseWatermarkForView fails if the view or the watermark has changed, and never lowers the
// watermark.
func TestRaiseWatermarkForView(t *testing.T) {
	r := newReplicaWithObject(t)
	read := func() objectdb.Snapshot {
		t.Helper()
		_, sn, err := r.store.db.ReadByRecord(r.ctx(), r.ws, objectdb.URIOf(testDID, recordKey("o")), nil)
		if err != nil {
			t.Fatal(err)
		}
		return sn
	}
	const high, higher = "3kzzzzzzzzzzy", "3kzzzzzzzzzzz"
	before := read()
	if err := r.hub.db.RaiseWatermark(r.ctx(), r.ws, testDID, high); err != nil {
		t.Fatal(err)
	}
	if err := r.store.db.RaiseWatermarkForView(r.ctx(), r.ref("o"), testDID, before, higher); !errors.Is(err, objectdb.ErrMoved) || read().Watermark != high {
		t.Errorf("after the watermark changed: %v, watermark %q, want ErrMoved and no change", err, read().Watermark)
	}
	if err := r.store.db.RaiseWatermarkForView(r.ctx(), r.ref("o"), testDID, read(), "3k22222222222"); err != nil || read().Watermark != high {
		t.Errorf("with an older rev: %v, watermark %q, want success and no change", err, read().Watermark)
	}
	seen := read()
	if _, err := r.label(r.ctx(), "o", "l"); err != nil {
		t.Fatal(err)
	}
	if err := r.store.db.RaiseWatermarkForView(r.ctx(), r.ref("o"), testDID, seen, higher); !errors.Is(err, objectdb.ErrMoved) || read().Watermark != high {
		t.Errorf("after the view changed: %v, watermark %q, want ErrMoved and no change", err, read().Watermark)
	}
}

// In this test, an ingest is about to create an object for a new record. A user first binds that
// record to an object with another name. The ingest must not create a second object.
func TestNewRecordIsBoundDuringItsIngest(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	a.repo.editExternally(recordKey("p"), widgetRecord("p"))
	write := b.gates.stop("ingest.before-write")
	late := start(func() (*widget, error) {
		return nil, b.store.ingest(b.ctx(), b.m(), recordKey("p"), ingestOptions{wait: true})
	})
	write.reached(t)
	if _, err := a.create(a.ctx(), following("f", testRepo, recordURIOf("p"))); err != nil {
		t.Fatal(err)
	}
	write.release()
	if r := awaitResult(t, "the ingest", late); r.err != nil {
		t.Fatal(r.err)
	}
	if obj, _ := b.storedView("p"); obj != nil {
		t.Error("the record has two objects")
	}
}

// Once a replica has seen that its AtprotoRepo is being deleted, it creates no objects for new
// records. That is true even if the AtprotoRepo is not marked as closing in etcd.
func TestNothingAppearsWhileClosing(t *testing.T) {
	r := newReplicaWithObject(t)
	r.mount(AccessReadWrite, func(m *MountedRepo) { m.Closing = true })
	r.deliverAll()
	r.repo.editExternally(recordKey("p"), widgetRecord("p"))
	r.deliverAll()
	if obj, _ := r.storedView("p"); obj != nil {
		t.Errorf("view = %+v, want none", obj)
	}
}

// An update of only the private part first reads the stored object (view). Suppose that another
// request then changes the object or creates a write intent. The conditions of the update's etcd
// transaction must fail, and the update must retry (invariant I2 in doc.go).
func TestPrivateWriteComparesViewAndIntent(t *testing.T) {
	t.Run("another private write", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		write := a.gates.stop("update.private.before-view")
		w1 := start(func() (*widget, error) { return a.label(a.ctx(), "o", "w1") })
		write.reached(t)
		if _, err := b.label(b.ctx(), "o", "w2"); err != nil {
			t.Fatal(err)
		}
		write.release()
		if r := awaitResult(t, "the write", w1); r.err != nil || !hasLabels(r.obj, "w1", "w2") {
			t.Errorf("write = %+v, %v, want both labels", r.obj, r.err)
		}
	})
	t.Run("an intent", func(t *testing.T) {
		a, b, obj := newReplicaPair(t)
		write := b.gates.stop("update.private.before-view")
		w2 := start(func() (*widget, error) { return b.label(b.ctx(), "o", "w2") })
		write.reached(t)
		put := a.gates.stop("update.before-put")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", obj.ResourceVersion, public("new", "w1")) })
		put.reached(t)
		write.release()
		b.gates.passed(t, "pause", 2)
		requireRunning(b, "the private write", w2)
		put.release()
		for what, w := range map[string]<-chan result{"the public write": w1, "the private write": w2} {
			if r := awaitResult(t, what, w); r.err != nil {
				t.Errorf("%s: %v", what, r.err)
			}
		}
		if obj, _ := converged(t, "o", a, b); !hasLabels(obj, "w1", "w2") {
			t.Errorf("labels = %v, want w1 and w2", obj.Labels)
		}
	})
}

// In this test, an event for a newer edit arrives while a write of the same record is unfinished.
// The event must stay in the queue until the write has finished.
func TestEventUnderALiveIntentStaysQueued(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	view := a.gates.stop("update.before-view")
	w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
	view.reached(t)
	a.repo.editExternally(recordKey("o"), widgetRecord("base"))
	for range 2 {
		b.src.deliver(0, false)
	}
	if err := b.m().catchUp(b.ctx()); !errors.Is(err, ErrBusy) || b.m().progress.Reached(a.repo.head()) {
		t.Errorf("catchUp returned %v at rev %s, want ErrBusy before rev %s", err, b.m().progress.KnownRev(), a.repo.head())
	}
	view.release()
	if r := awaitResult(t, "the update", w1); r.err != nil {
		t.Error(r.err)
	}
	if obj, _ := converged(t, "o", b, a); !hasLabels(obj, "w1") {
		t.Errorf("labels = %v, want w1", obj.Labels)
	}
}

// In this test, etcd loses the stored objects (views) while an update is writing a record. An
// ingest of that record must return ErrBusy instead of treating the missing object as up to date.
// The update must return 504.
func TestViewLostUnderALiveIntent(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	put := a.gates.stop("update.before-put")
	w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
	put.reached(t)
	a.wipe()
	if err := b.store.ingest(b.ctx(), b.m(), recordKey("o"), ingestOptions{}); !errors.Is(err, ErrBusy) {
		t.Errorf("an ingest: %v, want busy", err)
	}
	put.release()
	if r := awaitResult(t, "the update", w1); !apierrors.IsTimeout(r.err) || errors.Is(r.err, context.DeadlineExceeded) || strings.Contains(r.err.Error(), "deadline") {
		t.Errorf("the update: %v, want 504 without waiting for a deadline", r.err)
	}
	a.clock.jump(time.Hour)
	b.hub.sweep(b.ctx(), synchronously)
	if obj, _ := converged(t, "o", a, b); obj == nil || obj.UID != "uid-o" || hasLabels(obj, "w1") {
		t.Errorf("view = %+v, want the old UID without the update's label", obj)
	}
}

// A write that waits for another write returns 504 with Retry-After at the client's deadline.
func TestWaitingWriteEndsAtItsDeadline(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	put := a.gates.stop("update.before-put")
	w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("new", "w1")) })
	put.reached(t)
	for what, write := range map[string]func(r *replica) error{
		"a status":      func(r *replica) error { return r.setPhase(r.soon(t), "o", "Held") },
		"a declaration": func(r *replica) error { _, err := r.update(r.soon(t), "o", "", public("x", "l")); return err },
		"a deletion":    func(r *replica) error { return r.delete(r.soon(t), "o") },
	} {
		err := write(b)
		if _, hinted := apierrors.SuggestsClientDelay(err); !apierrors.IsTimeout(err) || !hinted {
			t.Errorf("%s: %v, want 504 with Retry-After", what, err)
		}
	}
	put.release()
	if r := awaitResult(t, "the update", w1); r.err != nil {
		t.Error(r.err)
	}
}

// Disown and DropIntent have no effect if the write intent no longer exists in etcd.
func TestDisowningADeletedIntent(t *testing.T) {
	r := newReplicaWithObject(t)
	ref := r.ref("o")
	it := &objectdb.Intent{Op: objectdb.OpUpdate, Nonce: "n", URI: recordURIOf("o"), BaseRevision: 1, ModRevision: 1}
	r.store.db.Disown(r.ctx(), ref, it)
	if left := r.keysBelow("intents"); len(left) > 0 {
		t.Errorf("Disown created an intent: %q", left)
	}
	if held, err := r.store.db.DropIntent(r.ctx(), ref, it); held || err != nil {
		t.Errorf("DropIntent = %v, %v, want false", held, err)
	}
}

// ForgetIdentities deletes the etcd key that stores a record's identity, including its UID. It
// keeps the key if the record has a stored object (view) or a write intent. It also keeps a key
// that is newer than the resync.
func TestForgetIdentities(t *testing.T) {
	r := newReplicaWithObject(t)
	forget := func(before int64) int {
		t.Helper()
		if err := r.store.db.ForgetIdentities(r.ctx(), r.ws, testDID, nil, before); err != nil {
			t.Fatal(err)
		}
		return len(r.keysBelow("uids"))
	}
	now, err := r.hub.db.Revision(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if n := forget(now); n != 1 {
		t.Errorf("with a view: got %d identities, want 1", n)
	}
	r.wipe()
	intent := r.store.db.Keys.Intent(r.ref("o"))
	if _, err := r.etcd.Put(t.Context(), intent, "{}"); err != nil {
		t.Fatal(err)
	}
	if n := forget(now); n != 1 {
		t.Errorf("with an intent: got %d identities, want 1", n)
	}
	if _, err := r.etcd.Delete(t.Context(), intent); err != nil {
		t.Fatal(err)
	}
	if n := forget(1); n != 1 {
		t.Errorf("with an older resync: got %d identities, want 1", n)
	}
	if n := forget(now); n != 0 {
		t.Errorf("without a view or intent: got %d identities, want 0", n)
	}
}

// soon returns a request context that expires after 50 ms.
func (r *replica) soon(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(r.ctx(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}
