package repostore

import "testing"

// A record must never have two objects. In this test, a create request has written its record but
// not yet its view. Meanwhile, a second object tries to follow that record. The record must be
// bound to the first object.
func TestFollowOfARecordThatIsBeingCreated(t *testing.T) {
	w := newWorld(t)
	a, b := w.replica("A"), w.replica("B")
	view := a.gates.stop("create.before-view")
	create := start(func() (*widget, error) { return a.create(a.ctx(), aWidget("o", "base")) })
	view.reached(t)
	first := b.gates.stop("pause")
	follow := start(func() (*widget, error) { return b.create(b.ctx(), following("f", testRepo, recordURIOf("o"))) })
	first.reached(t)
	second := b.gates.stop("pause")
	first.release()
	second.reached(t) // Pause the follower after two attempts, so that it does not exhaust its retries.
	view.release()
	if r := awaitResult(t, "the creation", create); r.err != nil {
		t.Fatal(r.err)
	}
	second.release()
	if r := awaitResult(t, "the follower", follow); r.err == nil {
		t.Error("following a record that is already served succeeded, want an error")
	}
	if obj, _ := converged(t, "o", a, b); obj == nil || obj.UID != "uid-o" {
		t.Errorf("view = %+v, want the created object", obj)
	}
	if obj, _ := b.storedView("f"); obj != nil {
		t.Errorf("the record has a second object: %+v", obj)
	}
}
