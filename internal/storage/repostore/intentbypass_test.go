package repostore

import (
	"context"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// failNextWrite injects f into the repository's next write. After that write, the PDS is
// unreachable.
func (r *replica) failNextWrite(f memFault) {
	var once bool
	r.repo.hook = func(_ context.Context, call string, _ atproto.Key) memFault {
		switch {
		case (call == "put" || call == "delete") && !once:
			once = true
			return f
		case once:
			return memFault{err: atproto.ErrUnavailable}
		}
		return memFault{}
	}
}

// endOutage makes the PDS reachable again.
func (r *replica) endOutage() { r.repo.hook = nil }

// noPause fails the test if f has to wait or retry.
func (r *replica) noPause(f func()) {
	r.t.Helper()
	r.gates.mu.Lock()
	before := r.gates.seen["pause"]
	r.gates.mu.Unlock()
	f()
	r.gates.mu.Lock()
	defer r.gates.mu.Unlock()
	if n := r.gates.seen["pause"] - before; n > 0 {
		r.t.Errorf("the operation paused %d times, want 0", n)
	}
}

// In this test, the putRecord call of an update has an unknown outcome, and the PDS becomes
// unavailable. Later updates of only the private part must still succeed. Their changes must be
// kept whether or not the PDS committed the record. The first update's own changes to the private
// part are discarded.
func TestPrivateWritesUnderAnUnknownOutcome(t *testing.T) {
	for name, f := range map[string]memFault{"the put was committed": {lost: true}, "the put never arrived": {late: true}} {
		t.Run(name, func(t *testing.T) {
			r := newReplicaWithObject(t)
			r.failNextWrite(f)
			if _, err := r.update(r.ctx(), "o", "", func(w *widget) error {
				setLabel(w, "w1")
				w.Spec.Text = "new"
				w.Finalizers = []string{"test/first"}
				w.Status.Conditions = []metav1.Condition{{Type: "First", Status: "True"}}
				return nil
			}); !apierrors.IsTimeout(err) {
				t.Fatalf("the put: %v, want a timeout", err)
			}
			r.noPause(func() {
				for _, change := range []func(*widget) error{
					func(w *widget) error {
						w.Status.Phase = "Held"
						meta.SetStatusCondition(&w.Status.Conditions, metav1.Condition{Type: "Second", Status: "True"})
						return nil
					},
					func(w *widget) error { setLabel(w, "w2"); w.Spec.Secret = "s"; return nil },
					func(w *widget) error { w.Finalizers = append(w.Finalizers, "test/second"); return nil },
					func(w *widget) error { w.Status.Phase = "Released"; return nil },
				} {
					if _, err := r.update(r.ctx(), "o", "", change); err != nil {
						t.Fatalf("a private write: %v", err)
					}
				}
			})
			if obj, _ := r.storedView("o"); obj.Status.Phase != "Released" || obj.Spec.Text != "base" || !hasLabels(obj, "w2") || hasLabels(obj, "w1") {
				t.Errorf("view during the outage = %+v, want only the private writes", obj)
			}
			r.endOutage()
			r.clock.jump(time.Hour)
			r.hub.sweep(r.ctx(), synchronously)
			obj, _ := converged(t, "o", r)
			if obj.Status.Phase != "Released" || obj.Spec.Secret != "s" || !hasLabels(obj, "w2") ||
				meta.FindStatusCondition(obj.Status.Conditions, "Second") == nil || !strings.Contains(strings.Join(obj.Finalizers, " "), "test/second") {
				t.Errorf("a private write is lost: %+v", obj)
			}
			generation, text := int64(2), "base" // Changing the secret incremented the generation.
			if f.lost {
				generation, text = 3, "new"
			}
			if obj.Spec.Text != text || hasLabels(obj, "w1") || len(obj.Finalizers) != 1 || meta.FindStatusCondition(obj.Status.Conditions, "First") != nil {
				t.Errorf("want the text %q without the put's private part, got %+v", text, obj)
			}
			if obj.Generation != generation {
				t.Errorf("generation %d, want %d", obj.Generation, generation)
			}
			r.publish(t)
			checkInSync(t, r, "Released")
		})
	}
}

// While the outcome of a putRecord call is unknown, other updates of the record fail. An update
// that changes nothing still succeeds.
func TestPublicWriteUnderAnUnknownOutcome(t *testing.T) {
	r := newReplicaWithObject(t)
	r.failNextWrite(memFault{lost: true})
	if _, err := r.update(r.ctx(), "o", "", public("new", "w1")); !apierrors.IsTimeout(err) {
		t.Fatal(err)
	}
	r.clock.jump(r.hub.putTimeout + time.Second)
	if _, err := r.update(r.ctx(), "o", "", public("newer", "w2")); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("a public write: %v, want 503", err)
	}
	if err := r.store.publishOne(r.ctx(), r.ref("o"), false); err == nil {
		t.Error("the publisher wrote under an open intent")
	}
	r.noPause(func() {
		if _, err := r.update(r.ctx(), "o", "", func(*widget) error { return nil }); err != nil {
			t.Errorf("an update without changes: %v, want success", err)
		}
	})
}

// In this test, an update of a record is paused until its write intent expires. A second update
// then changes the object's private part, although the intent still exists. When the first update
// resumes, it must not undo that change. If the first update has a resourceVersion precondition, it
// must fail.
func TestOwnerResumesAfterPrivateWriteBypassedIt(t *testing.T) {
	for name, withRV := range map[string]bool{"with a resourceVersion": true, "without": false} {
		for _, point := range []string{"update.before-put", "update.before-view"} {
			t.Run(name+", at "+point, func(t *testing.T) {
				a, b, obj := newReplicaPair(t)
				rv := ""
				if withRV {
					rv = obj.ResourceVersion
				}
				gate := a.gates.stop(point)
				w1 := start(func() (*widget, error) {
					return a.update(a.ctx(), "o", rv, func(w *widget) error {
						w.Spec.Text, w.Spec.Secret = "new", "w1"
						setLabel(w, "w1")
						return nil
					})
				})
				gate.reached(t)
				a.clock.jump(time.Hour)
				b.noPause(func() {
					if _, err := b.update(TrustView(b.ctx()), "o", "", func(w *widget) error { setLabel(w, "w2"); w.Spec.Secret = "w2"; return nil }); err != nil {
						t.Fatal(err)
					}
				})
				if point == "update.before-view" { // Roll the intent forward before the owner resumes.
					b.hub.sweep(b.ctx(), synchronously)
				}
				gate.release()
				r := awaitResult(t, "the owner", w1)
				if withRV && !apierrors.IsTimeout(r.err) || !withRV && r.err != nil {
					t.Errorf("the owner: %v, want 504 with a resourceVersion and success without one", r.err)
				}
				after, _ := converged(t, "o", a, b)
				secret := "w1" // The owner writes last.
				if withRV {
					secret = "w2"
				}
				if !hasLabels(after, "w2") || hasLabels(after, "w1") == withRV || after.Spec.Secret != secret {
					t.Errorf("labels %v, secret %q, want both writes applied unless the owner had a resourceVersion", after.Labels, after.Spec.Secret)
				}
			})
		}
	}
}

// While the outcome of a deletion is unknown, a client can update the status and add a finalizer.
// If the deletion was committed, the finalizer keeps the object in existence.
func TestPrivateWritesUnderADeletion(t *testing.T) {
	for name, f := range map[string]memFault{"the deletion was committed": {lost: true}, "the deletion never arrived": {late: true}} {
		t.Run(name, func(t *testing.T) {
			r := newReplicaWithObject(t)
			r.failNextWrite(f)
			if err := r.delete(r.ctx(), "o"); !apierrors.IsTimeout(err) {
				t.Fatal(err)
			}
			if err := r.setPhase(r.ctx(), "o", "Released"); err != nil {
				t.Fatal(err)
			}
			r.clock.jump(time.Hour)
			if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Finalizers = []string{"test/late"}; return nil }); err != nil {
				t.Errorf("adding a finalizer: %v, want success", err)
			}
			r.endOutage()
			r.hub.sweep(r.ctx(), synchronously)
			r.deliverAll()
			if obj, _ := r.storedView("o"); obj == nil || (obj.DeletionTimestamp != nil) != f.lost || obj.Status.Phase != "Released" {
				t.Fatalf("view = %+v, want the new phase, and termination only if the deletion was committed", obj)
			}
		})
	}
}

// In this test, a delete request with a resourceVersion precondition is paused until its write
// intent expires. Another request then changes a label of the object. When the delete request
// resumes, it must not report success.
func TestDeletionResumesAfterPrivateWriteBypassedIt(t *testing.T) {
	a, b, obj := newReplicaPair(t)
	gate := a.gates.stop("delete.before-view")
	w1 := start(func() (*widget, error) { return nil, a.deleteAt(a.ctx(), "o", obj.ResourceVersion) })
	gate.reached(t)
	a.clock.jump(time.Hour)
	if _, err := b.label(TrustView(b.ctx()), "o", "w2"); err != nil {
		t.Fatal(err)
	}
	gate.release()
	if r := awaitResult(t, "the deletion", w1); !apierrors.IsTimeout(r.err) {
		t.Errorf("the deletion: %v, want 504", r.err)
	}
	converged(t, "o", a, b)
}
