package repostore

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

const holder = "test/hold"

// newReplicaWithFinalizer returns a replica with one object that has a finalizer.
func newReplicaWithFinalizer(t *testing.T) *replica {
	t.Helper()
	r := newWorld(t).replica("A")
	obj := aWidget("o", "base")
	obj.Finalizers = []string{holder}
	if _, err := r.create(r.ctx(), obj); err != nil {
		t.Fatal(err)
	}
	r.deliverAll()
	return r
}

// finalize removes the object's finalizers and then deletes it, as the registry does.
func finalize(t *testing.T, r *replica) {
	t.Helper()
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Finalizers = nil; return nil }); err != nil {
		t.Fatal(err)
	}
	if err := r.delete(r.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
}

// If a record is deleted externally and its object has finalizers, the object starts terminating.
// The object's declaration is then frozen. The deletion can finish without the PDS.
func TestDeletedElsewhereWithFinalizers(t *testing.T) {
	r := newReplicaWithFinalizer(t)
	r.repo.editExternally(recordKey("o"), nil)
	obj, err := r.get(r.ctx(), "o")
	if err != nil || obj.DeletionTimestamp == nil || obj.Generation != 2 || obj.Spec.Text != "base" {
		t.Fatalf("get = %+v, %v, want a terminating object with generation 2", obj, err)
	}
	if _, err := r.update(r.ctx(), "o", "", public("try", "l")); !apierrors.IsConflict(err) {
		t.Errorf("a change of the frozen declaration: %v, want 409", err)
	}
	if _, err := r.label(r.ctx(), "o", "private"); err != nil {
		t.Errorf("a private change: %v, want success", err)
	}
	if err := r.setPhase(r.ctx(), "o", "Releasing"); err != nil {
		t.Errorf("a status: %v, want success", err)
	}
	r.publish(t)
	r.repo.setDown(atproto.ErrUnavailable)
	if obj, err := r.get(r.ctx(), "o"); err != nil || !hasLabels(obj, "private") {
		t.Errorf("get during the outage: %v, want success without the PDS", err)
	}
	commits := r.repo.commits()
	finalize(t, r)
	r.repo.setDown(nil)
	if n := r.repo.commits(); n != commits {
		t.Errorf("got %d new commits, want 0", n-commits)
	}
	if obj, _ := converged(t, "o", r); obj != nil {
		t.Errorf("view = %+v, want none", obj)
	}
}

// In this test, a record is recreated while its old object is terminating. Removing the old object
// must not delete the new record. The record must then get a new object, even if the process
// crashes right after the removal.
func TestRecreatedWhileTerminating(t *testing.T) {
	for _, crash := range []bool{false, true} {
		r := newReplicaWithFinalizer(t)
		r.repo.editExternally(recordKey("o"), nil)
		r.deliverAll()
		r.repo.editExternally(recordKey("o"), widgetRecord("again"))
		r.deliverAll()
		if obj, err := r.get(r.ctx(), "o"); err != nil || obj.UID != "uid-o" || obj.Spec.Text != "base" {
			t.Fatalf("get = %+v, %v, want the old object", obj, err)
		}
		next := r
		if crash {
			r.hub.failpoint = func(point string) bool {
				if point == "delete.private.before-ingest" {
					panic(point)
				}
				return false
			}
			func() {
				defer func() { _ = recover() }()
				finalize(t, r)
			}()
			next = r.world.replica("B")
			if all, err := next.list(next.ctx()); err != nil || all["o"] == nil {
				t.Fatalf("list after the restart = %v, %v, want the new object", all, err)
			}
		} else {
			finalize(t, r)
		}
		obj, _ := next.storedView("o")
		if obj == nil || obj.UID == "uid-o" || obj.Spec.Text != "again" || obj.DeletionTimestamp != nil {
			t.Errorf("crash %v: view = %+v, want a new object for the recreated record", crash, obj)
		}
		converged(t, "o", next)
	}
}

// In this test, another client edits a record twice while its object is terminating. The first edit
// is applied to the object, but the second edit is not ingested. Removing the object must still
// delete the record.
func TestEditedWhileTerminating(t *testing.T) {
	r := newReplicaWithFinalizer(t)
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error {
		now := metav1.NewTime(time.Now())
		w.DeletionTimestamp = &now
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	r.repo.editExternally(recordKey("o"), widgetRecord("edited"))
	r.deliverAll()
	if obj, _ := r.storedView("o"); obj.Spec.Text != "edited" || obj.DeletionTimestamp == nil {
		t.Errorf("view = %+v, want a terminating object with the edited text", obj)
	}
	r.repo.editExternally(recordKey("o"), widgetRecord("edited unseen"))
	finalize(t, r)
	if rec := r.repo.value(recordKey("o")); rec != nil {
		t.Errorf("record = %v, want none", rec)
	}
	if obj, _ := converged(t, "o", r); obj != nil {
		t.Errorf("view = %+v, want none", obj)
	}
}

// When a record is deleted, its object is deleted too if the object has no finalizers. If the
// record is recreated, it gets a new object.
func TestDeletedAndRecreatedElsewhere(t *testing.T) {
	r := newReplicaWithObject(t)
	r.repo.editExternally(recordKey("o"), nil)
	if _, err := r.get(r.ctx(), "o"); !storage.IsNotFound(err) {
		t.Fatalf("GET: %v, want NotFound", err)
	}
	r.repo.editExternally(recordKey("o"), widgetRecord("base"))
	obj, err := r.get(r.ctx(), "o")
	if err != nil || obj.UID == "uid-o" || obj.Generation != 1 {
		t.Errorf("get = %+v, %v, want a new UID and generation 1", obj, err)
	}
	converged(t, "o", r)
}
