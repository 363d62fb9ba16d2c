package repostore

import (
	"errors"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Each test in this file forces an order of steps that a simpler protocol would handle incorrectly.
// A and B are replicas of one server. A gate pauses a write at the named failpoint.

// public returns a change that sets the declaration's text. The change also adds a
// label that identifies the writer.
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

// converged delivers all events. It then checks that the stored object (view) matches the record.
// It also checks that no write intent remains in etcd.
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

// In this test, an update of the declaration has stored its write intent, but has not called
// putRecord yet. An update of a label arrives at that moment. The second update must wait for the
// first, so that neither change is lost.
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

// If an update with a resourceVersion precondition returns 409, the update must not change the
// record, either before or after the response.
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

// In this test, two API requests write identical records, so the second putRecord call makes no
// commit. Both requests must still succeed, and each request's changes to the private part must be
// stored.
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

// In this test, a create request writes its record and is then paused. Another replica tries to
// ingest the record, and an external client deletes the record. After the request resumes, no
// object may remain in etcd, regardless of which replica stored the object.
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

// In this test, an ingest reads a record, and another replica then deletes the record's object.
// When the ingest continues, it must not recreate the object.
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
