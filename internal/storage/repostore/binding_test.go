package repostore

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// following returns an object that refers to an existing record by its URI.
func following(name, repo, uri string) *widget {
	w := aWidget(name, "ignored")
	w.Spec.Record = widgetBinding{Repo: repo, URI: uri}
	return w
}

// If spec.record.uri refers to an existing record, the object follows that record. If the object
// cannot be bound to the record, the request fails with 422.
func TestFollow(t *testing.T) {
	r := newReplicaWithObject(t)
	r.hub.SetRepo(MountedRepo{Workspace: r.ws, Name: "side", Repo: newMemRepo("did:plc:carolcarolcarolcarolcarol"), Access: AccessReadWrite})
	side := r.hub.mountNamed(r.ws, "side").Repo.(*memRepo)
	side.editExternally(recordKey("theirs"), widgetRecord("followed"))
	sideURI := objectdb.URIOf(side.did, recordKey("theirs")).String()
	if all, err := r.list(r.ctx()); err != nil || len(all) != 1 {
		t.Fatalf("list = %v, %v, want no objects from the non-default repository", all, err)
	}
	obj, err := r.create(r.ctx(), following("mine", "side", sideURI))
	if err != nil || obj.Spec.Text != "followed" || obj.Status.Record.URI != sideURI {
		t.Fatalf("follow: %+v, %v, want the record's declaration", obj, err)
	}
	side.editExternally(recordKey("theirs"), widgetRecord("edited"))
	if obj, err := r.get(r.ctx(), "mine"); err != nil || obj.Spec.Text != "edited" {
		t.Errorf("after an edit: %+v, %v, want the edited text", obj, err)
	}
	if _, err := r.update(r.ctx(), "mine", "", public("pushed", "l")); err != nil || side.value(recordKey("theirs"))["text"] != "pushed" {
		t.Errorf("a write to the followed record: %v, want the record to be updated", err)
	}
	for what, w := range map[string]*widget{
		"no such record":      following("x", "side", objectdb.URIOf(side.did, recordKey("absent")).String()),
		"served already":      following("x", "side", sideURI),
		"another repository":  following("x", testRepo, sideURI),
		"another collection":  following("x", "side", "at://"+side.did+"/com.example.other/theirs"),
		"malformed uri":       following("x", "side", "theirs"),
		"no such AtprotoRepo": following("x", "missing", ""),
	} {
		if _, err := r.create(r.ctx(), w); !apierrors.IsInvalid(err) {
			t.Errorf("%s: %v, want 422", what, err)
		}
	}
	for what, change := range map[string]func(*widget) error{
		"another repository": func(w *widget) error { w.Spec.Record.Repo = testRepo; return nil },
		"another uri":        func(w *widget) error { w.Spec.Record.URI = recordURIOf("o"); return nil },
	} {
		if _, err := r.update(r.ctx(), "mine", "", change); !apierrors.IsInvalid(err) {
			t.Errorf("changing the binding to %s: %v, want 422", what, err)
		}
	}
}

// When a private object is bound to a repository, its record is published. The object must keep its
// UID and labels, even if the process crashes during the write.
func TestBindPrivateObject(t *testing.T) {
	for _, crash := range []bool{false, true} {
		r := newReplicaWithObject(t)
		if _, err := r.update(r.ctx(), "o", "", unbind); err != nil {
			t.Fatal(err)
		}
		r.repo.editExternally(recordKey("o"), nil) // No ingest has run, so the record is still marked as detached.
		bind := func(w *widget) error {
			w.Spec.Record.Repo = testRepo
			setLabel(w, "bound")
			return nil
		}
		other := r.world.replica("B")
		if crash {
			view := r.gates.stop("create.before-view")
			w1 := start(func() (*widget, error) { return r.update(r.ctx(), "o", "", bind) })
			view.reached(t)
			r.clock.jump(time.Hour)
			other.hub.sweep(other.ctx(), synchronously)
			view.release()
			awaitResult(t, "the paused write", w1)
		} else if _, err := r.update(r.ctx(), "o", "", bind); err != nil {
			t.Fatal(err)
		}
		obj, st := converged(t, "o", other, r)
		if obj == nil || obj.UID != "uid-o" || !hasLabels(obj, "bound") || !st.Bound() {
			t.Errorf("crash %v: object = %+v, want it bound with its UID and label", crash, obj)
		}
		if left := r.keysBelow("detached"); len(left) > 0 {
			t.Errorf("crash %v: the bound record is still marked as detached: %q", crash, left)
		}
		r.wipe()
		again := r.world.replica("C")
		if all, err := again.list(again.ctx()); err != nil || all["o"] == nil || all["o"].UID != "uid-o" {
			t.Errorf("crash %v: after the loss of the views: %v, %v, want the object with its old UID", crash, all, err)
		}
	}
}

// If an AtprotoRepo's access is Read, records are served but not written. If its access is None,
// the PDS is not contacted.
func TestAccess(t *testing.T) {
	r := newReplicaWithObject(t)
	r.mount(AccessRead)
	r.repo.editExternally(recordKey("o"), widgetRecord("edited"))
	if obj, err := r.get(r.ctx(), "o"); err != nil || obj.Spec.Text != "edited" {
		t.Errorf("Read: %+v, %v, want the edited text", obj, err)
	}
	commits := r.repo.commits()
	refused := func(access string) {
		if _, err := r.create(r.ctx(), aWidget("p", "x")); !apierrors.IsForbidden(err) {
			t.Errorf("%s: create: %v, want 403", access, err)
		}
		if _, err := r.update(r.ctx(), "o", "", public("try", "l")); !apierrors.IsForbidden(err) {
			t.Errorf("%s: update: %v, want 403", access, err)
		}
		if err := r.delete(r.ctx(), "o"); !apierrors.IsForbidden(err) {
			t.Errorf("%s: delete: %v, want 403", access, err)
		}
		if _, err := r.label(r.ctx(), "o", access); err != nil {
			t.Errorf("%s: a private change: %v, want success", access, err)
		}
	}
	refused("Read")
	r.mount(AccessNone)
	r.repo.setDown(atproto.ErrUnavailable)
	refused("None")
	if obj, err := r.get(r.ctx(), "o"); err != nil || !hasLabels(obj, "Read", "None") {
		t.Errorf("None: %+v, %v, want the object with both labels", obj, err)
	}
	if all, err := r.list(r.ctx()); err != nil || len(all) != 1 {
		t.Errorf("None: LIST %v, %v, want 1 object", all, err)
	}
	if n := r.repo.commits(); n != commits {
		t.Errorf("got %d new commits, want 0", n-commits)
	}
	if left := r.keysBelow("intents"); len(left) > 0 {
		t.Errorf("intents left: %q", left)
	}
}

// If an object's repository is not mounted, reading or writing the object fails with 503 instead of
// NotFound.
func TestUnmounted(t *testing.T) {
	r := newReplicaWithObject(t)
	r.hub.RemoveRepo(r.ws, testRepo)
	if _, err := r.get(r.ctx(), "o"); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("GET: %v, want 503", err)
	}
	if _, err := r.update(r.ctx(), "o", "", public("try", "l")); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("update: %v, want 503", err)
	}
	if err := r.delete(r.ctx(), "o"); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("delete: %v, want 503", err)
	}
	r.mount(AccessReadWrite)
	if _, err := r.get(r.ctx(), "o"); err != nil {
		t.Errorf("GET after it is mounted again: %v, want success", err)
	}
}
