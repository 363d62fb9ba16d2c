package repostore

import (
	"errors"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Each test in this file is a schedule that a simpler protocol would get wrong. A and B are
// replicas of one server, and a gate pauses a write at the named failpoint.

// public returns a change that sets the declaration's text, and adds a label that identifies the
// writer.
func public(text, label string) func(*widget) error {
	return func(w *widget) error {
		w.Spec.Text = text
		setLabel(w, label)
		return nil
	}
}

// newReplicaPair returns two replicas that share one object, named "o".
func newReplicaPair(t *testing.T) (a, b *replica, obj *widget) {
	t.Helper()
	w := newWorld(t)
	a, b = w.replica("A"), w.replica("B")
	obj, err := a.create(a.ctx(), aWidget("o", "base"))
	if err != nil {
		t.Fatal(err)
	}
	a.deliverAll()
	b.deliverAll()
	return a, b, obj
}

// converged delivers all events, and checks that the view matches the record and that no intent is
// open.
func converged(t *testing.T, name string, replicas ...*replica) (*widget, objectdb.Stamp) {
	t.Helper()
	for _, r := range replicas {
		r.deliverAll()
	}
	obj, st := replicas[0].storedView(name)
	rec := replicas[0].repo.value(recordKey(name))
	switch {
	case obj == nil && rec != nil:
		t.Fatalf("record %s has no object", name)
	case obj != nil && rec == nil:
		t.Fatalf("%s has a view, but its record was deleted", name)
	case obj != nil && obj.Spec.Text != rec["text"]:
		t.Fatalf("%s has the text %q, want the record's text %q", name, obj.Spec.Text, rec["text"])
	}
	if left := replicas[0].keysBelow("intents"); len(left) > 0 {
		t.Fatalf("intents left: %q", left)
	}
	return obj, st
}

// A public write has created its intent, but has not called putRecord yet. A private update arrives
// at that moment. The update waits for the intent, so neither write is lost.
func TestPrivateUpdateWaitsForAnIntent(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	put := a.gates.stop("update.before-put")
	w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("new", "w1")) })
	put.reached(t)
	w2 := start(func() (*widget, error) { return b.label(b.ctx(), "o", "w2") })
	b.gates.passed(t, "pause", 3)
	requireRunning(b, "the private update", w2)
	put.release()
	if r := awaitResult(t, "the public update", w1); r.err != nil {
		t.Fatal(r.err)
	}
	if r := awaitResult(t, "the private update", w2); r.err != nil {
		t.Fatal(r.err)
	}
	if obj, _ := converged(t, "o", b, a); !hasLabels(obj, "w1", "w2") || obj.Spec.Text != "new" {
		t.Errorf("labels %v, text %q, want both updates", obj.Labels, obj.Spec.Text)
	}
}

// If an update with a resourceVersion returns 409, its put must not have been committed, and must
// not be committed later.
func TestConflictMeansThePutDidNotCommit(t *testing.T) {
	t.Run("private update after the intent", func(t *testing.T) {
		a, b, obj := newReplicaPair(t)
		put := a.gates.stop("update.before-put")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", obj.ResourceVersion, public("new", "w1")) })
		put.reached(t)
		w2 := start(func() (*widget, error) { return b.label(b.ctx(), "o", "w2") })
		b.gates.passed(t, "pause", 3)
		put.release()
		if r := awaitResult(t, "the update with a resourceVersion", w1); r.err != nil {
			t.Fatal(r.err)
		}
		if r := awaitResult(t, "the private update", w2); r.err != nil {
			t.Fatal(r.err)
		}
		if obj, _ := converged(t, "o", b, a); !hasLabels(obj, "w1", "w2") {
			t.Errorf("labels = %v, want w1 and w2", obj.Labels)
		}
	})
	t.Run("private update before the intent", func(t *testing.T) {
		a, b, obj := newReplicaPair(t)
		intent := a.gates.stop("update.before-intent")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", obj.ResourceVersion, public("new", "w1")) })
		intent.reached(t)
		if _, err := b.label(b.ctx(), "o", "w2"); err != nil {
			t.Fatal(err)
		}
		commits := len(a.repo.history())
		intent.release()
		if r := awaitResult(t, "the update with a resourceVersion", w1); !apierrors.IsConflict(r.err) {
			t.Fatalf("update returned %v, want 409", r.err)
		}
		if n := len(a.repo.history()); n != commits {
			t.Errorf("a refused write made %d commits", n-commits)
		}
		if obj, _ := converged(t, "o", a, b); hasLabels(obj, "w1") || !hasLabels(obj, "w2") {
			t.Errorf("labels = %v, want only w2", obj.Labels)
		}
	})
}

// Two writers put identical bytes, so the second putRecord call makes no commit. Both API writes
// must still succeed, and the private part of each write must be stored.
func TestIdenticalWritesKeepTheirPrivateParts(t *testing.T) {
	t.Run("two API writes", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		intent := a.gates.stop("update.before-intent")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("same", "w1")) })
		intent.reached(t)
		put := b.gates.stop("update.before-put")
		w2 := start(func() (*widget, error) { return b.update(b.ctx(), "o", "", public("same", "w2")) })
		put.reached(t)
		intent.release()
		a.gates.passed(t, "pause", 2)
		requireRunning(a, "the second writer", w1)
		put.release()
		for _, w := range []<-chan result{w1, w2} {
			if r := awaitResult(t, "a writer", w); r.err != nil {
				t.Fatal(r.err)
			}
		}
		if obj, _ := converged(t, "o", a, b); !hasLabels(obj, "w1", "w2") {
			t.Errorf("labels = %v, want w1 and w2", obj.Labels)
		}
	})
	t.Run("an API write and an external edit", func(t *testing.T) {
		a, b, _ := newReplicaPair(t)
		put := a.gates.stop("update.before-put")
		w1 := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("same", "w1")) })
		put.reached(t)
		a.repo.editExternally(recordKey("o"), widgetRecord("same"))
		put.release()
		if r := awaitResult(t, "the writer", w1); r.err != nil {
			t.Fatal(r.err)
		}
		if obj, _ := converged(t, "o", b, a); !hasLabels(obj, "w1") {
			t.Errorf("labels = %v, want w1", obj.Labels)
		}
	})
}

// A create request writes its record and is then paused. Another replica ingests the record, and an
// external client deletes the record. After the request resumes, no view may remain, regardless of
// which replica wrote the view.
func TestCreateDeletedElsewhereLeavesNoView(t *testing.T) {
	for _, expired := range []bool{false, true} {
		w := newWorld(t)
		a, b := w.replica("A"), w.replica("B")
		view := a.gates.stop("create.before-view")
		w1 := start(func() (*widget, error) { return a.create(a.ctx(), aWidget("o", "base")) })
		view.reached(t)
		for b.src.waiting() > 0 {
			b.src.deliver(0, false)
		}
		if expired {
			w.clock.jump(time.Hour)
			b.deliverAll()
		} else if err := b.m().catchUp(b.ctx()); !errors.Is(err, ErrBusy) {
			t.Fatalf("the ingest of a live create: %v, want busy", err)
		}
		w.repo.editExternally(recordKey("o"), nil)
		if expired {
			b.deliverAll()
		}
		view.release()
		r := awaitResult(t, "the create", w1)
		if !expired && r.err != nil || expired && !apierrors.IsTimeout(r.err) {
			t.Errorf("expired %v: create returned %v, want 504 only if its intent expired", expired, r.err)
		}
		if obj, _ := converged(t, "o", b, a); obj != nil {
			t.Errorf("expired %v: a view with UID %s remains after its record was deleted", expired, obj.UID)
		}
	}
}

// If an object is deleted after an ingest has read its record, the ingest must not recreate the
// object.
func TestLateIngestDoesNotRecreateADeletedObject(t *testing.T) {
	w := newWorld(t)
	a, b := w.replica("A"), w.replica("B")
	w.repo.editExternally(recordKey("o"), widgetRecord("base"))
	write := b.gates.stop("ingest.before-write")
	late := start(func() (*widget, error) {
		return nil, b.store.ingest(b.ctx(), b.m(), recordKey("o"), ingestOptions{wait: true})
	})
	write.reached(t)
	a.deliverAll()
	if obj, _ := a.storedView("o"); obj == nil {
		t.Fatal("A did not ingest the record")
	}
	if err := a.delete(a.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
	write.release()
	if r := awaitResult(t, "the late ingest", late); r.err != nil {
		t.Fatal(r.err)
	}
	if obj, _ := b.storedView("o"); obj != nil {
		t.Fatalf("the late ingest recreated the deleted object with UID %s", obj.UID)
	}
	converged(t, "o", a, b)
}
