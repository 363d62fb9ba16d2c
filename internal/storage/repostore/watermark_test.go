package repostore

import (
	"fmt"
	"testing"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// In these tests, a record is changed and reverted. One replica then finds that the stored object
// (view) is up to date. After that, no other replica may write the intermediate state to the
// object. Otherwise the next consistent read would return an outdated object (invariant I7 in
// doc.go).

// shows checks that a consistent list returns the object "o" with the given text.
func (r *replica) shows(t *testing.T, text string) {
	t.Helper()
	all, err := r.list(r.ctx())
	if err != nil || all["o"] == nil || all["o"].Spec.Text != text {
		t.Fatalf("a consistent list on %s: %+v, %v, want %q", r.name, all["o"], err, text)
	}
}

// editAndRevert edits the record, calls the given function, and reverts the edit.
func (r *replica) editAndRevert(between func()) {
	r.repo.editExternally(recordKey("o"), widgetRecord("between"))
	between()
	r.repo.editExternally(recordKey("o"), widgetRecord("base"))
}

func TestResyncRaisesTheWatermark(t *testing.T) {
	t.Run("an ingest that read the intermediate state", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		write := b.gates.stop("ingest.before-write")
		var late <-chan result
		a.src.disconnect()
		a.editAndRevert(func() {
			late = start(func() (*widget, error) {
				return nil, b.store.ingest(b.ctx(), b.m(), recordKey("o"), ingestOptions{wait: true})
			})
			write.reached(t)
		})
		a.shows(t, "base")
		write.release()
		if r := awaitResult(t, "the ingest", late); r.err != nil {
			t.Fatal(r.err)
		}
		a.shows(t, "base")
		converged(t, "o", b, a)
	})
	t.Run("an event for the intermediate state", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		a.src.disconnect()
		a.editAndRevert(func() {})
		a.shows(t, "base")
		b.src.deliver(0, false)
		if err := b.m().catchUp(b.ctx()); err != nil {
			t.Fatal(err)
		}
		a.shows(t, "base")
		converged(t, "o", b, a)
	})
	t.Run("an export that is newer than the head", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		a.src.disconnect()
		for i := range rebuildMin { // enough new records for an export
			a.repo.editExternally(recordKey(fmt.Sprint("p", i)), widgetRecord("p"))
		}
		listing := a.gates.stop("compare.before-listing")
		a.m().progress = backlog.NewProgress(nil) // as after a start
		list := start(func() (*widget, error) { _, err := a.list(a.ctx()); return nil, err })
		listing.reached(t)
		a.editAndRevert(func() {})
		listing.release()
		if r := awaitResult(t, "the list", list); r.err != nil {
			t.Fatal(r.err)
		}
		for range rebuildMin + 1 { // the events of the new records, and of the edit
			b.src.deliver(0, false)
		}
		if err := b.m().catchUp(b.ctx()); err != nil {
			t.Fatal(err)
		}
		a.shows(t, "base")
		converged(t, "o", b, a)
	})
}

func TestRevertedEditRaisesTheWatermark(t *testing.T) {
	t.Run("an event for the intermediate state", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		a.editAndRevert(func() {})
		a.deliverAll()
		b.src.deliver(0, false)
		if err := b.m().catchUp(b.ctx()); err != nil {
			t.Fatal(err)
		}
		a.shows(t, "base")
		converged(t, "o", b, a)
	})
	t.Run("the view changed while it was being declared up to date", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		first := b.gates.stop("ingest.before-write")
		var late <-chan result
		a.editAndRevert(func() {
			late = start(func() (*widget, error) {
				return nil, b.store.ingest(b.ctx(), b.m(), recordKey("o"), ingestOptions{wait: true})
			})
			first.reached(t)
		})
		second := a.gates.stop("ingest.before-write")
		caught := start(func() (*widget, error) { a.deliverAll(); return nil, nil })
		second.reached(t)
		first.release()
		if r := awaitResult(t, "the ingest", late); r.err != nil {
			t.Fatal(r.err)
		}
		second.release()
		awaitResult(t, "the second ingest", caught)
		a.shows(t, "base")
		converged(t, "o", b, a)
	})
}

// In this test, an ingest reads a new record and is then paused. The record is deleted, and another
// replica handles the events for both the creation and the deletion. When the paused ingest
// resumes, it must not create an object.
func TestShortLivedRecordRaisesTheWatermark(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	a.repo.editExternally(recordKey("p"), widgetRecord("p"))
	write := b.gates.stop("ingest.before-write")
	late := start(func() (*widget, error) {
		return nil, b.store.ingest(b.ctx(), b.m(), recordKey("p"), ingestOptions{wait: true})
	})
	write.reached(t)
	a.repo.editExternally(recordKey("p"), nil)
	a.deliverAll()
	write.release()
	if r := awaitResult(t, "the ingest", late); r.err != nil {
		t.Fatal(r.err)
	}
	if all, err := a.list(a.ctx()); err != nil || all["p"] != nil {
		t.Errorf("a consistent list shows %+v, %v, want no object for the deleted record", all["p"], err)
	}
	converged(t, "p", b, a)
}

// The watermark never decreases.
func TestWatermarkNeverDecreases(t *testing.T) {
	r := newReplicaWithObject(t)
	watermark := func() string {
		t.Helper()
		_, sn, err := r.store.db.ReadByRecord(r.ctx(), r.ws, objectdb.URIOf(testDID, recordKey("o")), nil)
		if err != nil {
			t.Fatal(err)
		}
		return sn.Watermark
	}
	for _, c := range []struct{ raise, want string }{{"3k22222222224", ""}, {"3kzzzzzzzzzzz", "3kzzzzzzzzzzz"}, {"3k22222222225", "3kzzzzzzzzzzz"}} {
		want := max(c.want, watermark())
		if err := r.hub.db.RaiseWatermark(r.ctx(), r.ws, testDID, c.raise); err != nil || watermark() != want {
			t.Errorf("raised to %s: %q, want %q, %v", c.raise, watermark(), want, err)
		}
	}
}
