package repostore

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

func unbind(w *widget) error {
	w.Spec.Record = widgetBinding{}
	return nil
}

// checkStaysDetached performs an external edit, a resync and a restart, and calls the given
// function after each step. No step may create an object for a detached record.
func checkStaysDetached(t *testing.T, r *replica, name string, check func(what string, r *replica)) {
	t.Helper()
	check("immediately", r)
	r.repo.editExternally(recordKey(name), widgetRecord("edited"))
	r.deliverAll()
	check("after an event", r)
	if _, err := r.list(r.ctx()); err != nil {
		t.Fatal(err)
	}
	check("after a list", r)
	again := r.replica(r.name + "again")
	if _, err := again.list(again.ctx()); err != nil {
		t.Fatal(err)
	}
	check("after a restart", again)
}

// Removing an object's binding makes the object private. Its record remains, but is not served
// until it is bound again.
func TestUnboundRecordStaysDetached(t *testing.T) {
	r := newReplicaWithObject(t)
	obj, err := r.update(r.ctx(), "o", "", unbind)
	if err != nil {
		t.Fatal(err)
	}
	if obj.Status.Record != nil || r.repo.value(recordKey("o")) == nil {
		t.Errorf("unbound: status.record %+v, record %v, want no status.record and an existing record", obj.Status.Record, r.repo.value(recordKey("o")))
	}
	checkStaysDetached(t, r, "o", func(what string, r *replica) {
		if got, st := r.storedView("o"); got == nil || got.Spec.Text != "base" || st.Bound() {
			t.Errorf("%s: the private object is %+v with stamp %+v, want it unchanged and unbound", what, got, st)
		}
	})
	commits := r.repo.commits()
	if _, err := r.update(r.ctx(), "o", "", public("private", "l")); err != nil {
		t.Errorf("a change of the private object: %v, want success", err)
	}
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Spec.Record.Repo = testRepo; return nil }); !apierrors.IsInvalid(err) {
		t.Errorf("binding without the existing record's URI: %v, want 422", err)
	}
	if n := r.repo.commits(); n != commits {
		t.Errorf("a private object made %d commits, want 0", n-commits)
	}
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error {
		w.Spec.Record = widgetBinding{Repo: testRepo, URI: recordURIOf("o")}
		return nil
	}); err != nil {
		t.Fatalf("binding it again by its uri: %v", err)
	}
	if got, _ := r.storedView("o"); got.Spec.Text != "edited" || got.UID != "uid-o" || !hasLabels(got, "l") {
		t.Errorf("object after binding again = %+v, want the record's text with the old UID and label", got)
	}
	if left := r.keysBelow("detached"); len(left) > 0 {
		t.Errorf("the bound record is still marked as detached: %q", left)
	}
}

// Deleting an unbound object does not affect its former record.
func TestDeletionOfAnUnboundObject(t *testing.T) {
	r := newReplicaWithObject(t)
	if _, err := r.update(r.ctx(), "o", "", unbind); err != nil {
		t.Fatal(err)
	}
	if err := r.delete(r.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
	checkStaysDetached(t, r, "o", func(what string, r *replica) {
		if got, _ := r.storedView("o"); got != nil {
			t.Errorf("%s: the detached record is served as uid %s", what, got.UID)
		}
	})
}

// With the Retain policy, a record remains after its object is deleted. No new object is created
// for the record automatically. An ordinary create request with the same name fails. A new object
// can follow the record explicitly.
func TestRetainedRecord(t *testing.T) {
	r := newReplicaWithObject(t)
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Spec.Record.Retain = true; return nil }); err != nil {
		t.Fatal(err)
	}
	if err := r.delete(r.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
	checkStaysDetached(t, r, "o", func(what string, r *replica) {
		if got, _ := r.storedView("o"); got != nil {
			t.Errorf("%s: the retained record is served as uid %s", what, got.UID)
		}
	})
	for _, text := range []string{"edited", "other"} { // The first text is identical to the record, and the second differs.
		if _, err := r.create(r.ctx(), aWidget("o", text)); !apierrors.IsAlreadyExists(err) || !strings.Contains(err.Error(), recordURIOf("o")) {
			t.Errorf("a create over the retained record: %v, want AlreadyExists with the record's URI", err)
		}
	}
	obj := aWidget("p", "ignored")
	obj.Spec.Record = widgetBinding{Repo: testRepo, URI: recordURIOf("o")}
	if got, err := r.create(r.ctx(), obj); err != nil || got.Spec.Text != "edited" {
		t.Errorf("following the retained record: %v, %v, want the record's text", got, err)
	}
	converged(t, "nothing", r)
}

// In this test, a record is detached, and a user creates an object with the same name and the
// Retain policy. The object takes over the record and replaces the record's declaration. Unknown
// fields in the record are preserved.
func TestRetainedRecordIsTakenOver(t *testing.T) {
	for _, text := range []string{"edited", "other"} {
		r := newReplicaWithObject(t)
		if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Spec.Record.Retain = true; return nil }); err != nil {
			t.Fatal(err)
		}
		if err := r.delete(r.ctx(), "o"); err != nil {
			t.Fatal(err)
		}
		edited := widgetRecord("edited")
		edited["theirs"] = "field"
		r.repo.editExternally(recordKey("o"), edited)
		obj := aWidget("o", text)
		obj.Spec.Record = widgetBinding{Repo: testRepo, Retain: true}
		got, err := r.create(r.ctx(), obj)
		if err != nil || got.Spec.Text != text {
			t.Errorf("%s: create = %+v, %v, want the request's text", text, got, err)
		}
		rec, err := r.repo.GetRecord(t.Context(), recordKey("o"))
		if err != nil || rec.Value["text"] != text || rec.Value["theirs"] != "field" {
			t.Errorf("%s: the record is %+v, %v, want the new text and the unknown field", text, rec, err)
		}
		converged(t, "o", r)
	}
}

// In this test, a create request is about to take over a detached record. Another object starts to
// follow that record first. The create request must then fail.
func TestTakeOverOfAFollowedRecord(t *testing.T) {
	r := newReplicaWithObject(t)
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Spec.Record.Retain = true; return nil }); err != nil {
		t.Fatal(err)
	}
	if err := r.delete(r.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
	first := r.gates.stop("create.before-intent") // This attempt finds the existing record.
	made := start(func() (*widget, error) {
		obj := aWidget("o", "other")
		obj.Spec.Record = widgetBinding{Repo: testRepo, Retain: true}
		return r.create(r.ctx(), obj)
	})
	first.reached(t)
	second := r.gates.stop("create.before-intent") // This attempt tries to take the record over.
	first.release()
	second.reached(t)
	follower := aWidget("p", "")
	follower.Spec.Record = widgetBinding{Repo: testRepo, URI: recordURIOf("o")}
	if _, err := r.create(r.ctx(), follower); err != nil {
		t.Fatal(err)
	}
	second.release()
	if got := awaitResult(t, "the creation", made); got.err == nil || !strings.Contains(got.err.Error(), `already served as "p"`) {
		t.Errorf("create = %+v, %v, want an error that the record is already served", got.obj, got.err)
	}
	if obj, _ := r.storedView("p"); obj == nil || obj.Spec.Text == "other" {
		t.Errorf("the follower shows %+v, want the record's original text", obj)
	}
}

// When a detached record is deleted, it is no longer marked as detached. A new record with the same
// key therefore gets an object.
func TestDetachedListForgetsDeletedRecords(t *testing.T) {
	r := newReplicaWithObject(t)
	if _, err := r.update(r.ctx(), "o", "", unbind); err != nil {
		t.Fatal(err)
	}
	if err := r.delete(r.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
	r.deliverAll()
	r.repo.editExternally(recordKey("o"), nil)
	r.deliverAll()
	if left := r.keysBelow("detached"); len(left) > 0 {
		t.Errorf("the deleted record is still marked as detached: %q", left)
	}
	r.repo.editExternally(recordKey("o"), widgetRecord("new"))
	if obj, _ := converged(t, "o", r); obj == nil || obj.UID == "uid-o" {
		t.Errorf("the new record is served as %+v, want an object with a new UID", obj)
	}
}

// If a private object has the same name as a record, the record gets no object until the private
// object is deleted.
func TestRecordWhoseNameIsTaken(t *testing.T) {
	r := newReplicaWithObject(t)
	if _, err := r.update(r.ctx(), "o", "", unbind); err != nil {
		t.Fatal(err)
	}
	r.repo.editExternally(recordKey("o"), nil)
	r.deliverAll()
	r.repo.editExternally(recordKey("o"), widgetRecord("newcomer"))
	r.deliverAll()
	if obj, _ := r.storedView("o"); obj.Spec.Text != "base" {
		t.Fatalf("the private object became %+v", obj)
	}
	if st, _ := r.hub.RepoState(r.ws, testRepo); st.Conflicts[recordURIOf("o")] != "o" {
		t.Errorf("conflicts = %v, want the record's URI", st.Conflicts)
	}
	if err := r.delete(r.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
	if obj, _ := converged(t, "o", r); obj == nil || obj.Spec.Text != "newcomer" || obj.UID == "uid-o" {
		t.Errorf("after the private object is gone: %+v, want a new object for the record", obj)
	}
	if st, _ := r.hub.RepoState(r.ws, testRepo); len(st.Conflicts) > 0 {
		t.Errorf("conflicts = %v, want none", st.Conflicts)
	}
}
