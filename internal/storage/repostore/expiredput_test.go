package repostore

import (
	"testing"
	"time"
)

// In this test, a write intent expires before its writer calls putRecord. The intent must be
// dropped without effect. An older version of the record has the same content as the intent, but
// must not be mistaken for the write. That version belongs either to the same object or to an
// earlier object with the same name.
func TestExpiredPutThatWasNeverSent(t *testing.T) {
	t.Run("an earlier state", func(t *testing.T) {
		w := newWorld(t)
		a, b := w.replica("A"), w.replica("B")
		w.repo.editExternally(recordKey("o"), widgetRecord("target"))
		a.deliverAll()
		b.deliverAll()
		if _, err := a.update(a.ctx(), "o", "", public("base", "w0")); err != nil {
			t.Fatal(err)
		}
		a.deliverAll()
		b.deliverAll()
		put := a.gates.stop("update.before-put")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("target", "w1")) })
		put.reached(t)
		b.repo.editExternally(recordKey("o"), widgetRecord("other"))
		b.clock.jump(time.Hour)
		b.deliverAll()
		if obj, _ := b.storedView("o"); obj.Spec.Text != "other" || hasLabels(obj, "w1") || !hasLabels(obj, "w0") {
			t.Errorf("text %q, labels %v, want no effect from the put that was never sent", obj.Spec.Text, obj.Labels)
		}
		put.release()
		awaitResult(t, "the paused update", w1)
		converged(t, "o", b, a)
	})
	t.Run("an earlier object", func(t *testing.T) {
		w := newWorld(t)
		a, b := w.replica("A"), w.replica("B")
		for _, record := range []map[string]any{widgetRecord("target"), nil} {
			w.repo.editExternally(recordKey("o"), record)
			a.deliverAll()
			b.deliverAll()
		}
		put := a.gates.stop("create.before-put")
		w1 := start(func() (*widget, error) { return a.create(a.ctx(), aWidget("o", "target")) })
		put.reached(t)
		b.repo.editExternally(recordKey("o"), widgetRecord("other"))
		b.clock.jump(time.Hour)
		b.deliverAll()
		if obj, _ := b.storedView("o"); obj == nil || obj.UID == "uid-o" {
			t.Errorf("view = %+v, want a new UID for the external record", obj)
		}
		put.release()
		awaitResult(t, "the paused create", w1)
		converged(t, "o", b, a)
	})
}
