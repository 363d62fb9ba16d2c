package repostore

import (
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// terminate sets the deletion timestamp, as the registry does for an object with finalizers.
func (r *replica) terminate(name string) error {
	_, err := r.update(r.ctx(), name, "", func(w *widget) error {
		now := metav1.NewTime(time.Now())
		w.DeletionTimestamp = &now
		return nil
	})
	return err
}

func forbidden(t *testing.T, what string, err error, words ...string) {
	t.Helper()
	if !apierrors.IsForbidden(err) {
		t.Errorf("%s: %v, want 403", what, err)
		return
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%s: the error %q does not contain %q", what, err, word)
		}
	}
}

// If a repository is read-only, a client can change an object's private part but not its
// declaration. The server cannot delete the object's record. It therefore refuses to delete the
// object if the record would cause the object to be recreated.
func TestObjectsOfAReadOnlyRepository(t *testing.T) {
	w := newWorld(t)
	c := collecting(w, "A", newMemRepo(sideDID), AccessRead)
	for _, name := range []string{"one", "two", "three"} {
		c.side.editExternally(recordKey(name), widgetRecord(name))
	}
	col := aCollection("col", 10)
	c.collect(col)
	c.shows("collected", "one", "three", "two")
	_, err := c.update(c.ctx(), "one", "", public("mine", "l"))
	forbidden(t, "a change of the declaration", err, `AtprotoRepo "side" is Read`, "spec.access", "spec.credentialsRef")
	if obj, err := c.label(c.ctx(), "one", "l"); err != nil || !hasLabels(obj, "l") {
		t.Errorf("a label: %v, want success", err)
	}
	if err := c.setPhase(c.ctx(), "one", "Held"); err != nil {
		t.Errorf("a status: %v, want success", err)
	}
	forbidden(t, "a deletion", c.delete(c.ctx(), "one"), `Collection "col"`, "deletionPolicy to Retain")
	forbidden(t, "setting the deletion timestamp", c.terminate("one"), `Collection "col"`)
	if obj, _ := c.storedView("one"); obj.DeletionTimestamp != nil {
		t.Error("the object is terminating after a refused deletion")
	}
	// With the Retain policy, the object can be deleted, and its record is not served again.
	if _, err := c.update(c.ctx(), "one", "", func(w *widget) error { w.Spec.Record.Retain = true; return nil }); err != nil {
		t.Fatal(err)
	}
	if err := c.delete(c.ctx(), "one"); err != nil {
		t.Fatal(err)
	}
	c.shows("retained", "three", "two")
	// Mark the collection as closing in etcd, as another replica would. This replica has not
	// observed the collection's deletion yet.
	if err := c.hub.CloseCollection(c.ctx(), c.ws, col.Owner.Name, col.Owner.UID); err != nil {
		t.Fatal(err)
	}
	if err := c.terminate("two"); err != nil {
		t.Errorf("setting the deletion timestamp: %v, want success", err)
	}
	if err := c.delete(c.ctx(), "two"); err != nil {
		t.Errorf("the deletion: %v, want success", err)
	}
	c.collect(nil)
	if err := c.delete(c.ctx(), "three"); err != nil {
		t.Errorf("the deletion: %v, want success", err)
	}
	c.shows("gone")
	if n := c.side.count("delete"); n != 0 || c.side.value(recordKey("three")) == nil {
		t.Errorf("got %d deleteRecord calls, want 0 and an existing record", n)
	}
	// Only the retained record is detached, so a new collection creates objects for the other
	// records.
	c.collect(aCollection("again", 10))
	c.deliverSide()
	c.shows("collected again", "three", "two")
	// In this step, an ingest reads a record, and the record's object is then deleted. The ingest
	// must not recreate the object.
	c.collect(nil)
	c.side.editExternally(recordKey("three"), widgetRecord("edited"))
	g := c.gates.stop("ingest.before-write")
	late := start(func() (*widget, error) {
		return nil, c.store.ingest(c.ctx(), c.s(), recordKey("three"), ingestOptions{})
	})
	g.reached(t)
	if err := c.delete(c.ctx(), "three"); err != nil {
		t.Error(err)
	}
	g.release()
	if r := awaitResult(t, "the ingest", late); r.err != nil {
		t.Error(r.err)
	}
	c.shows("gone again", "two")
}

// An object can be deleted if the server has write access to its repository. The deletion is
// refused in three cases:
//   - The repository's access is None.
//   - Write access was requested but is not granted.
//   - The object is in the default repository, and that repository is read-only.
func TestDeletionWaitsForAccess(t *testing.T) {
	c := collecting(newWorld(t), "A", newMemRepo(sideDID), AccessReadWrite)
	w := aWidget("o", "mine")
	w.Spec.Record.Repo = "side"
	if _, err := c.create(c.ctx(), w); err != nil {
		t.Fatal(err)
	}
	c.mountSide(AccessNone)
	forbidden(t, "without access", c.delete(c.ctx(), "o"), "None")
	forbidden(t, "setting the deletion timestamp", c.terminate("o"), "None")
	c.mountSide(AccessRead, func(m *MountedRepo) { m.Withheld = true })
	forbidden(t, "while write access is withheld", c.delete(c.ctx(), "o"), "Authorized")
	c.mountSide(AccessRead, func(m *MountedRepo) { m.Default = true })
	forbidden(t, "in the default repository", c.delete(c.ctx(), "o"), "default")
	c.mountSide(AccessReadWrite)
	if err := c.delete(c.ctx(), "o"); err != nil || c.side.value(recordKey("o")) != nil {
		t.Error(err)
	}
}

// A consistent read fails if a collection's repository is unavailable. It fails even if the
// collection has no objects, because the repository may have new records.
func TestUnavailableRepositoryOfACollection(t *testing.T) {
	c := collecting(newWorld(t), "A", newMemRepo(sideDID), AccessRead)
	c.shows("an unused repository")
	c.side.setDown(atproto.ErrUnavailable)
	c.shows("an unused repository during an outage")
	c.collect(aCollection("col", 10))
	if _, err := c.list(c.ctx()); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("a list: %v, want 503", err)
	}
}
