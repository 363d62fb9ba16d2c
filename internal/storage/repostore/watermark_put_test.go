package repostore

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// These tests check that the watermark prevents a writer from storing an outdated putRecord result;
// see Store.finish. In each test, one replica is writing a record. Another replica runs a resync
// and finds that the stored object (view) matches the record. After that resync, the writer must
// not store an earlier state of the record in the object. A replica that finishes the write from
// its expired intent must not store an earlier state either.

// listed returns an object's text from a consistent list, or "" if the object is not listed.
func (r *replica) listed(t *testing.T, name string) string {
	t.Helper()
	all, err := r.list(r.ctx())
	if err != nil {
		t.Fatalf("a consistent list on %s: %v", r.name, err)
	}
	if all[name] == nil {
		return ""
	}
	return all[name].Spec.Text
}

// In this test, a request commits its putRecord call and is then paused. Another client reverts the
// record before the request resumes.
func TestWatermarkPassesAnOwnersPut(t *testing.T) {
	t.Run("an update whose record was reverted to its base", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("update.before-view")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
		view.reached(t)
		a.repo.editExternally(recordKey("o"), widgetRecord("base"))
		b.src.disconnect()
		b.shows(t, "base")
		view.release()
		if r := awaitResult(t, "the update", w1); !apierrors.IsTimeout(r.err) {
			t.Errorf("the update: %v, want 504", r.err)
		}
		if got := b.listed(t, "o"); got != "base" {
			t.Errorf("a consistent list shows %q, want %q", got, "base")
		}
		if obj, _ := converged(t, "o", a); hasLabels(obj, "w1") {
			t.Errorf("labels = %v, want no label from the reverted update", obj.Labels)
		}
	})
	t.Run("an update whose record was reverted and restored", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("update.before-view")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
		view.reached(t)
		a.repo.editExternally(recordKey("o"), widgetRecord("base"))
		b.src.disconnect()
		b.shows(t, "base")
		a.repo.editExternally(recordKey("o"), widgetRecord("target"))
		view.release()
		if r := awaitResult(t, "the update", w1); r.err != nil {
			t.Error(r.err)
		}
		if obj, st := a.storedView("o"); obj.Spec.Text != "target" || !hasLabels(obj, "w1") || st.Rev != a.repo.head() {
			t.Errorf("text %q, labels %v at rev %s, want the update's text and label at the head", obj.Spec.Text, obj.Labels, st.Rev)
		}
	})
	t.Run("an update whose put follows the resync", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		put := a.gates.stop("update.before-put")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
		put.reached(t)
		a.repo.editExternally(recordKey("p"), widgetRecord("p"))
		b.src.disconnect()
		b.shows(t, "base")
		a.repo.resetCounts()
		put.release()
		if r := awaitResult(t, "the update", w1); r.err != nil || a.repo.count("prove") != 0 {
			t.Errorf("update returned %v after %d proofs, want success without a proof", r.err, a.repo.count("prove"))
		}
	})
	t.Run("an update whose record is gone", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("update.before-view")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
		view.reached(t)
		a.repo.editExternally(recordKey("o"), widgetRecord("base"))
		b.src.disconnect()
		b.shows(t, "base")
		a.repo.editExternally(recordKey("o"), nil)
		view.release()
		if r := awaitResult(t, "the update", w1); !apierrors.IsTimeout(r.err) {
			t.Errorf("the update: %v, want 504", r.err)
		}
		if obj, _ := converged(t, "o", a, b); obj != nil {
			t.Errorf("view = %+v, want none", obj)
		}
	})
	t.Run("an update whose record and intent were both deleted", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view, record := a.gates.stop("update.before-view"), a.gates.stop("outrun.before-record")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
		view.reached(t)
		a.repo.editExternally(recordKey("o"), widgetRecord("base"))
		b.src.disconnect()
		b.shows(t, "base")
		a.repo.editExternally(recordKey("o"), nil)
		view.release()
		record.reached(t)
		if _, err := a.etcd.Delete(t.Context(), a.store.db.Keys.Intent(a.ref("o"))); err != nil {
			t.Fatal(err)
		}
		record.release()
		if r := awaitResult(t, "the update", w1); r.err == nil {
			t.Errorf("the update succeeded with %+v, want an error because its labels were lost", r.obj)
		}
	})
	t.Run("a create whose record is gone", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("create.before-view")
		w1 := start(func() (*widget, error) { return a.create(a.ctx(), aWidget("n", "x")) })
		view.reached(t)
		a.repo.editExternally(recordKey("n"), nil)
		b.src.disconnect()
		if got := b.listed(t, "n"); got != "" {
			t.Fatal(got)
		}
		view.release()
		if r := awaitResult(t, "the create", w1); !apierrors.IsTimeout(r.err) {
			t.Errorf("the create: %v, want 504", r.err)
		}
		if got := b.listed(t, "n"); got != "" {
			t.Errorf("a consistent list shows %q, want no object", got)
		}
		converged(t, "n", a)
	})
	t.Run("a deletion whose record was created again", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("delete.before-view")
		gone := start(func() (*widget, error) { return nil, a.delete(a.ctx(), "o") })
		view.reached(t)
		a.repo.editExternally(recordKey("o"), widgetRecord("base"))
		b.src.disconnect()
		b.shows(t, "base")
		next := a.gates.stop("delete.before-intent")
		view.release()
		next.reached(t)
		b.shows(t, "base") // The object is either not deleted yet, or was recreated.
		next.release()
		if r := awaitResult(t, "the deletion", gone); r.err != nil {
			t.Error(r.err)
		}
		if got := b.listed(t, "o"); got != "" || a.repo.value(recordKey("o")) != nil {
			t.Errorf("a list shows %q, the record is %v, want both deleted", got, a.repo.value(recordKey("o")))
		}
		converged(t, "o", a)
	})
	t.Run("a deletion whose record stays gone", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("delete.before-view")
		gone := start(func() (*widget, error) { return nil, a.delete(a.ctx(), "o") })
		view.reached(t)
		a.repo.editExternally(recordKey("o"), widgetRecord("base"))
		b.src.disconnect()
		b.shows(t, "base")
		a.repo.editExternally(recordKey("o"), nil)
		commits := a.repo.commits()
		view.release()
		if r := awaitResult(t, "the deletion", gone); r.err != nil || a.repo.commits() != commits {
			t.Errorf("delete returned %v after %d more commits, want success without a commit", r.err, a.repo.commits()-commits)
		}
		if obj, _ := converged(t, "o", a); obj != nil {
			t.Errorf("view = %+v, want none", obj)
		}
	})
}

// settledLate makes replica b finish a write whose intent has expired. Replica a started that
// write. Just before b stores the object, the record is reverted and replica a runs a resync.
func settledLate(t *testing.T, a, b *replica) {
	t.Helper()
	a.clock.jump(time.Hour)
	write := b.gates.stop("settle.before-write")
	swept := start(func() (*widget, error) { b.hub.sweep(b.ctx(), synchronously); return nil, nil })
	write.reached(t)
	a.repo.editExternally(recordKey("o"), widgetRecord("base"))
	a.src.disconnect()
	a.shows(t, "base")
	write.release()
	awaitResult(t, "the sweep", swept)
}

// In this test, one replica finishes a write whose intent has expired. Meanwhile, the record is
// reverted and another replica runs a resync. The object must match the reverted record.
func TestWatermarkPassesASettlement(t *testing.T) {
	t.Run("an update", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("update.before-view")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
		view.reached(t)
		settledLate(t, a, b)
		if obj, _ := b.storedView("o"); obj.Spec.Text != "base" || hasLabels(obj, "w1") {
			t.Errorf("text %q, labels %v, want the reverted text without the update's label", obj.Spec.Text, obj.Labels)
		}
		a.shows(t, "base")
		view.release()
		if r := awaitResult(t, "the owner", w1); r.err != nil {
			t.Error(r.err) // The owner applies its change again.
		}
		if obj, _ := converged(t, "o", b); !hasLabels(obj, "w1") {
			t.Errorf("labels = %v, want w1", obj.Labels)
		}
	})
	t.Run("a deletion", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		view := a.gates.stop("delete.before-view")
		gone := start(func() (*widget, error) { return nil, a.delete(a.ctx(), "o") })
		view.reached(t)
		settledLate(t, a, b)
		a.shows(t, "base")
		view.release()
		if r := awaitResult(t, "the owner", gone); r.err != nil {
			t.Error(r.err)
		}
		converged(t, "o", b)
	})
}
