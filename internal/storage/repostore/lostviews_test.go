package repostore

import (
	"fmt"
	"maps"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// wipe deletes all views from etcd, and keeps the other keys.
func (w *world) wipe() {
	w.t.Helper()
	if _, err := w.etcd.Delete(w.t.Context(), w.prefix+"/views/", clientv3.WithPrefix()); err != nil {
		w.t.Fatal(err)
	}
}

func (r *replica) uids() map[string]types.UID {
	r.t.Helper()
	all, err := r.list(r.ctx())
	if err != nil {
		r.t.Fatal(err)
	}
	out := map[string]types.UID{}
	for name, obj := range all {
		out[name] = obj.UID
	}
	return out
}

// In this test, etcd loses the stored objects (views), and a new replica starts. The replica must
// rebuild each object from its record, with the old name, the old UID and the published status. The
// rebuild must work even if the PDS fails to export the repository.
func TestWipedViewsAreRebuilt(t *testing.T) {
	for _, export := range []bool{true, false} {
		t.Run(fmt.Sprintf("export %v", export), func(t *testing.T) {
			w := newWorld(t)
			a := w.replica("A")
			for i := range 40 {
				w.repo.editExternally(recordKey(fmt.Sprintf("foreign%02d", i)), widgetRecord(fmt.Sprint(i)))
			}
			w.repo.editExternally(recordKey("Not_A_Name"), widgetRecord("odd"))
			w.repo.editExternally(recordKey("followed"), widgetRecord("followed"))
			if err := a.m().barrier(a.ctx()); err != nil {
				t.Fatal(err)
			}
			for i := range 20 {
				if _, err := a.create(a.ctx(), aWidget(fmt.Sprintf("ours%02d", i), "x")); err != nil {
					t.Fatal(err)
				}
			}
			bindUnderAnotherName(t, a, "followed", "another")
			if err := a.setPhase(a.ctx(), "ours00", "Held"); err != nil {
				t.Fatal(err)
			}
			if err := a.store.publishOne(a.ctx(), a.ref("ours00"), false); err != nil {
				t.Fatal(err)
			}
			before := a.uids()
			if len(before) != 62 {
				t.Fatalf("%d objects, want 62", len(before))
			}
			w.wipe()
			w.repo.dirty = !export
			b := w.replica("B")
			if after := b.uids(); !maps.Equal(before, after) {
				t.Errorf("UIDs changed from %v\nto %v", before, after)
			}
			if obj, _ := b.storedView("ours00"); obj.Status.Phase != "Held" || obj.Spec.Text != "x" || obj.Generation != 1 {
				t.Errorf("ours00 is %+v, want its status and text restored", obj)
			}
			if obj, _ := b.storedView("another"); obj == nil || obj.Spec.Record.URI != recordURIOf("followed") {
				t.Errorf("the followed record is served as %+v, want its object under the old name", obj)
			}
		})
	}
}

// Some of an object's timestamps depend on when the server first saw the object's record. Those
// timestamps must stay the same when the object is rebuilt.
func TestRebuildKeepsTheTimeOfFirstSight(t *testing.T) {
	w := newWorld(t)
	a := w.replica("A")
	w.repo.editExternally(recordKey("undated"), widgetRecord("x"))
	a.deliverAll()
	before, _ := a.storedView("undated")
	w.wipe()
	w.clock.jump(time.Hour)
	for _, name := range []string{"B", "C"} {
		r := w.replica(name)
		r.uids()
		if after, _ := r.storedView("undated"); after == nil || !after.CreationTimestamp.Equal(&before.CreationTimestamp) {
			t.Errorf("view after the rebuild = %v, want the creationTimestamp %v", after, before.CreationTimestamp)
		}
		w.wipe()
	}
}

// bindUnderAnotherName deletes a record's object but retains the record. It then binds the record
// to a new object with the given name.
func bindUnderAnotherName(t *testing.T, r *replica, rkey, name string) {
	t.Helper()
	_, err := r.update(r.ctx(), rkey, "", func(w *widget) error { w.Spec.Record.Retain = true; return nil })
	if err == nil {
		err = r.delete(r.ctx(), rkey)
	}
	if err == nil {
		obj := aWidget(name, "ignored")
		obj.Spec.Record = widgetBinding{Repo: testRepo, URI: recordURIOf(rkey)}
		_, err = r.create(r.ctx(), obj)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// In this test, etcd loses the stored objects (views), and a record is deleted before they are
// rebuilt. If the record is later recreated, its object must get a new UID.
func TestWipeForgetsDeletedRecords(t *testing.T) {
	w := newWorld(t)
	a := w.replica("A")
	for _, name := range []string{"stays", "goes", "changes"} {
		if _, err := a.create(a.ctx(), aWidget(name, "x")); err != nil {
			t.Fatal(err)
		}
	}
	before := a.uids()
	w.wipe()
	w.repo.editExternally(recordKey("goes"), nil)
	w.repo.editExternally(recordKey("changes"), widgetRecord("y"))
	b := w.replica("B")
	after := b.uids()
	if after["stays"] != before["stays"] || after["changes"] != before["changes"] || after["goes"] != "" {
		t.Errorf("UIDs changed from %v to %v, want only the deleted record's UID removed", before, after)
	}
	w.repo.editExternally(recordKey("goes"), widgetRecord("x"))
	if again := b.uids()["goes"]; again == "" || again == before["goes"] {
		t.Errorf("the recreated record has the UID %q, want one other than %q", again, before["goes"])
	}
}

// In this test, etcd loses an object of a read-only repository. The rebuilt object must not copy
// the record's status, because this installation did not write that status. However, the status is
// copied if the AtprotoRepo is only waiting for write access.
func TestWipeTakesNoForeignStatus(t *testing.T) {
	for withheld, want := range map[bool]string{false: "", true: "Held"} {
		w, side := newWorld(t), newMemRepo(sideDID)
		record := widgetRecord("x")
		record["status"] = map[string]any{"phase": "Held"}
		side.editExternally(recordKey("one"), record)
		a := collecting(w, "A", side, AccessRead)
		a.collect(aCollection("col", 10))
		a.shows("collected", "one")
		w.wipe()
		b := collecting(w, "B", side, AccessRead)
		b.mountSide(AccessRead, func(m *MountedRepo) { m.Withheld = withheld })
		b.collect(aCollection("col", 10))
		b.shows("built again", "one")
		if obj, _ := b.storedView("one"); obj == nil || obj.Status.Phase != want {
			t.Errorf("withheld %v: %+v, want phase %q", withheld, obj, want)
		}
	}
}

// In this test, etcd loses a stored object (view) while the server cannot read the repository. A
// GET for that object must return 503. A GET for a name that never existed must still return
// NotFound.
func TestLostViewsAreNotGone(t *testing.T) {
	for name, unread := range map[string]func(*replica){
		"access None": func(r *replica) { r.mount(AccessNone) },
		"stale reads": func(r *replica) {
			r.mount(AccessReadWrite, func(m *MountedRepo) { m.StaleReads = true })
			r.repo.setDown(atproto.ErrUnavailable)
		},
	} {
		r := newReplicaWithObject(t)
		unread(r)
		if _, err := r.get(r.ctx(), "o"); err != nil {
			t.Errorf("%s: get before the loss: %v, want success", name, err)
		}
		r.wipe()
		if _, err := r.get(r.ctx(), "o"); !apierrors.IsServiceUnavailable(err) {
			t.Errorf("%s: get of the lost view: %v, want 503", name, err)
		}
		if _, err := r.get(r.ctx(), "never"); !storage.IsNotFound(err) {
			t.Errorf("%s: get of an unknown name: %v, want NotFound", name, err)
		}
		r.repo.setDown(nil)
		r.mount(AccessReadWrite)
		if _, err := r.get(r.ctx(), "o"); err != nil {
			t.Errorf("%s: get after the repository is readable again: %v, want success", name, err)
		}
	}
}
