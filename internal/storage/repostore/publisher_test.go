package repostore

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
)

// newReplicaWithObject returns a replica that has one object, named "o", and no background
// goroutines.
func newReplicaWithObject(t *testing.T) *replica {
	t.Helper()
	r := newWorld(t).replica("A")
	if _, err := r.create(r.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	r.deliverAll()
	return r
}

func (r *replica) setPhase(ctx context.Context, name, phase string) error {
	_, err := r.update(ctx, name, "", func(w *widget) error { w.Status.Phase = phase; return nil })
	return err
}

func (r *replica) publish(t *testing.T) {
	t.Helper()
	if err := r.store.publishOne(r.ctx(), r.ref("o"), false); err != nil {
		t.Fatalf("publish: %v", err)
	}
}

// phaseIn returns the phase in the record, or "" if the record has no status.
func (w *world) phaseIn(name string) string {
	status, _ := w.repo.value(recordKey(name))["status"].(map[string]any)
	phase, _ := status["phase"].(string)
	return phase
}

// checkInSync checks that the object and its record both have the given phase. It also checks that
// the record's CID is stored both in the object's status and in its stamp.
func checkInSync(t *testing.T, r *replica, phase string) {
	t.Helper()
	obj, st := r.storedView("o")
	rec, err := r.repo.GetRecord(withActor(t.Context(), externalActor), recordKey("o"))
	if err != nil {
		t.Fatal(err)
	}
	switch rs := obj.Status.Record; {
	case obj.Status.Phase != phase || r.phaseIn("o") != phase:
		t.Errorf("phase %q in the object, %q in the record, want %q", obj.Status.Phase, r.phaseIn("o"), phase)
	case rs == nil || rs.Direction != mapping.InSync:
		t.Errorf("status.record is %+v, want InSync", rs)
	case rs.CID != rec.CID || st.CID != rec.CID:
		t.Errorf("status.record.cid %s, stamp %s, record %s", rs.CID, st.CID, rec.CID)
	}
}

func TestPublisherWritesOnlyChangedStatuses(t *testing.T) {
	r := newReplicaWithObject(t)
	want := 1
	commits := func(what string) {
		t.Helper()
		if n := r.repo.commits(); n != want {
			t.Fatalf("%s: %d commits, want %d", what, n, want)
		}
	}
	r.publish(t)
	commits("nothing to publish")
	checkInSync(t, r, "")
	if _, err := r.label(r.ctx(), "o", "l"); err != nil {
		t.Fatal(err)
	}
	r.publish(t)
	commits("a private change")
	if err := r.setPhase(r.ctx(), "o", "Held"); err != nil {
		t.Fatal(err)
	}
	commits("a status that is not published yet")
	before, _ := r.storedView("o")
	r.publish(t)
	want++
	commits("a changed status")
	checkInSync(t, r, "Held")
	r.publish(t)
	r.deliverAll()
	r.publish(t)
	commits("a status that is published")
	if after, _ := r.storedView("o"); after.Generation != before.Generation || !hasLabels(after, "l") {
		t.Errorf("publishing changed the object: %+v", after.ObjectMeta)
	}
}

// When a client changes the declaration, the same putRecord call also publishes the current status.
func TestDeclarationWriteCarriesTheStatus(t *testing.T) {
	r := newReplicaWithObject(t)
	if err := r.setPhase(r.ctx(), "o", "Held"); err != nil {
		t.Fatal(err)
	}
	if _, err := r.update(r.ctx(), "o", "", public("new", "l")); err != nil {
		t.Fatal(err)
	}
	commits := r.repo.commits()
	r.publish(t)
	checkInSync(t, r, "Held")
	if n := r.repo.commits(); n != commits {
		t.Errorf("the publisher made %d commits after it, want 0", n-commits)
	}
}

// If an external edit removes or replaces the record's status, the publisher restores the status.
// It preserves the declaration and the unknown fields that the edit wrote.
func TestPublisherWritesBack(t *testing.T) {
	for _, theirs := range []map[string]any{nil, {"phase": "Theirs"}, {"phase": "Held", "more": "x"}} {
		r := newReplicaWithObject(t)
		if err := r.setPhase(r.ctx(), "o", "Held"); err != nil {
			t.Fatal(err)
		}
		r.publish(t)
		edit := widgetRecord("edited")
		edit["colour"] = "blue"
		if theirs != nil {
			edit["status"] = theirs
		}
		r.repo.editExternally(recordKey("o"), edit)
		r.deliverAll()
		if obj, _ := r.storedView("o"); obj.Status.Phase != "Held" || obj.Spec.Text != "edited" || obj.Status.Record.Direction != mapping.Pulled {
			t.Errorf("after the edit with status %v: %q, %q, %s, want Held, edited and Pulled", theirs, obj.Status.Phase, obj.Spec.Text, obj.Status.Record.Direction)
		}
		r.publish(t)
		checkInSync(t, r, "Held")
		if got := r.repo.value(recordKey("o")); got["colour"] != "blue" || got["text"] != "edited" {
			t.Errorf("the write-back lost a part of the edit: %v", got)
		}
	}
}

// If another writer keeps replacing the status in the record, the publisher stops restoring the
// status after contestLimit rounds. It publishes again when the object's status changes.
func TestStatusContested(t *testing.T) {
	r := newReplicaWithObject(t)
	contested := func() bool {
		obj, _ := r.storedView("o")
		return meta.IsStatusConditionTrue(obj.Status.Conditions, mapping.ConditionStatusContested)
	}
	replace := func(i int) {
		edit := r.repo.value(recordKey("o"))
		edit["status"] = map[string]any{"phase": fmt.Sprint("Theirs", i)}
		r.repo.editExternally(recordKey("o"), edit)
		r.deliverAll()
	}
	for _, ours := range []string{"Held", "Released"} {
		if err := r.setPhase(r.ctx(), "o", ours); err != nil {
			t.Fatal(err)
		}
		r.publish(t)
		if r.phaseIn("o") != ours || contested() {
			t.Fatalf("after a status change, the record has the phase %q and contested is %v, want the new phase and false", r.phaseIn("o"), contested())
		}
		for i := 1; i <= contestLimit; i++ {
			replace(i)
			commits := r.repo.commits()
			r.publish(t)
			wrote := r.repo.commits() > commits
			if giveUp := i == contestLimit; wrote == giveUp || contested() != giveUp {
				t.Errorf("round %d: written back %v, contested %v, want the publisher to stop only in the last round", i, wrote, contested())
			}
		}
	}
}

// The publisher pauses while it cannot or must not write. When it can write again, it publishes the
// latest status.
func TestPublisherPauses(t *testing.T) {
	limited := &atproto.RateLimitError{Host: "memory.test", RetryAfter: time.Minute}
	broken := map[string]any{"$type": widgetCollection, "text": int64(5)}
	for name, c := range map[string]struct {
		begin, end func(r *replica)
		want       error // the error that publishing returns during the pause
	}{
		"invalid record": {
			begin: func(r *replica) { r.repo.editExternally(recordKey("o"), broken); r.deliverAll() },
			end:   func(r *replica) { r.repo.editExternally(recordKey("o"), widgetRecord("fixed")); r.deliverAll() },
		},
		"read access": {
			begin: func(r *replica) { r.mount(AccessRead) },
			end:   func(r *replica) { r.mount(AccessReadWrite) },
		},
		"rate limit": {
			begin: func(r *replica) { r.repo.setDown(limited) },
			end:   func(r *replica) { r.repo.setDown(nil) },
			want:  atproto.ErrRateLimited,
		},
		"outage": {
			begin: func(r *replica) { r.repo.setDown(atproto.ErrUnavailable) },
			end:   func(r *replica) { r.repo.setDown(nil) },
			want:  atproto.ErrUnavailable,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplicaWithObject(t)
			c.begin(r)
			commits := r.repo.commits()
			for i := range 5 {
				if err := r.setPhase(r.ctx(), "o", fmt.Sprint("Phase", i)); err != nil {
					t.Fatalf("status write during the pause: %v, want success", err)
				}
				if err := r.store.publishOne(r.ctx(), r.ref("o"), false); !errors.Is(err, c.want) {
					t.Errorf("publishing during the pause: %v, want %v", err, c.want)
				}
			}
			if n := r.repo.commits(); n != commits {
				t.Errorf("got %d commits during the pause, want 0", n-commits)
			}
			if left := r.keysBelow("intents"); len(left) > 0 {
				t.Errorf("intents left: %q", left)
			}
			c.end(r)
			commits = r.repo.commits()
			r.publish(t)
			checkInSync(t, r, "Phase4")
			if n := r.repo.commits(); n != commits+1 {
				t.Errorf("%d commits afterwards, want 1", n-commits)
			}
		})
	}
}
