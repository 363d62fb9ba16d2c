package repostore

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// closing remounts the repository as if its AtprotoRepo were being deleted.
func (r *replica) closing() {
	r.mount(AccessReadWrite, func(m *MountedRepo) { m.Closing, m.Default = true, false })
}

// While an AtprotoRepo is being deleted, every attempt to bind a new object to it fails. Its
// existing objects can still be read, updated and deleted.
func TestClosingRepo(t *testing.T) {
	r := newReplicaWithObject(t)
	if _, err := r.create(r.ctx(), aWidget("was-bound", "x")); err != nil {
		t.Fatal(err)
	}
	if _, err := r.update(r.ctx(), "was-bound", "", unbind); err != nil {
		t.Fatal(err)
	}
	r.hub.ExpectDefault(r.ws, testRepo, true)
	r.closing()
	r.repo.editExternally(recordKey("theirs"), widgetRecord("x"))
	named := aWidget("named", "x")
	named.Spec.Record.Repo = testRepo
	for what, w := range map[string]*widget{
		"by name": named, "by default": aWidget("default", "x"), "by uri": following("follows", testRepo, recordURIOf("theirs")),
	} {
		if _, err := r.create(r.ctx(), w); !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "being deleted") {
			t.Errorf("create %s: %v, want 422 for an AtprotoRepo that is being deleted", what, err)
		}
	}
	if _, err := r.update(r.ctx(), "was-bound", "", func(w *widget) error { w.Spec.Record.Repo = testRepo; return nil }); !apierrors.IsInvalid(err) {
		t.Errorf("binding: %v, want 422", err)
	}
	r.deliverAll()
	if all, err := r.list(r.ctx()); err != nil || len(all) != 2 || all["theirs"] != nil {
		t.Errorf("list = %v, %v, want only the 2 existing objects", all, err)
	}
	if _, err := r.update(r.ctx(), "o", "", public("changed", "l")); err != nil || r.repo.value(recordKey("o"))["text"] != "changed" {
		t.Errorf("update of an existing object: %v, want the record to change", err)
	}
	if err := r.delete(r.ctx(), "o"); err != nil {
		t.Error(err)
	}
}

// In this test, an AtprotoRepo is deleted while a create request is running. If the request has not
// stored its write intent yet, it must be refused. Otherwise, Hub.Writing must return true until
// the new object exists.
func TestCreationWhileTheRepoCloses(t *testing.T) {
	r := newReplicaWithObject(t)
	writing := func() bool {
		t.Helper()
		w, err := r.hub.Writing(r.ctx(), r.ws, r.repo.did)
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	for point, done := range map[string]bool{"create.before-intent": false, "create.before-put": true, "create.before-view": true} {
		r.mount(AccessReadWrite)
		name := strings.ReplaceAll(point, ".", "-")
		gate := r.gates.stop(point)
		c := start(func() (*widget, error) { return r.create(r.ctx(), aWidget(name, "x")) })
		gate.reached(t)
		r.closing()
		if w := writing(); w != done {
			t.Errorf("%s: Writing = %t, want %t", point, w, done)
		}
		gate.release()
		if res := awaitResult(t, point, c); (res.err == nil) != done {
			t.Errorf("%s: create returned %v, want success only if it had taken its intent", point, res.err)
		}
		if _, err := r.get(r.ctx(), name); (err == nil) != done {
			t.Errorf("%s: get returned %v, want an object only if the create succeeded", point, err)
		}
		if writing() {
			t.Errorf("%s: Writing = true after the create, want false", point)
		}
	}
}
