package repostore

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// In this test, a write times out and leaves its intent in etcd. Access to the repository is then
// withdrawn. The server must not contact the PDS, even to finish that write. It must drop the
// intent when the intent expires. When access is granted again, the stored object must be updated
// from its record.
func TestWithdrawnAccessUnderAnOpenIntent(t *testing.T) {
	for name, f := range map[string]memFault{"the put was committed": {lost: true}, "the put arrives late": {late: true}} {
		t.Run(name, func(t *testing.T) {
			r := newReplicaWithObject(t)
			r.failNextWrite(f)
			if _, err := r.update(r.ctx(), "o", "", public("new", "w1")); !apierrors.IsTimeout(err) {
				t.Fatal(err)
			}
			if _, err := r.create(r.ctx(), aWidget("p", "x")); err == nil {
				t.Fatal("create succeeded during the outage, want an error")
			}
			r.endOutage()
			r.mount(AccessNone)
			r.repo.resetCounts()
			r.hub.sweep(r.ctx(), synchronously)
			if left := r.keysBelow("intents"); len(left) != 1 {
				t.Errorf("intents before the term: %q, want 1", left)
			}
			if err := r.setPhase(r.ctx(), "o", "Held"); err != nil {
				t.Error(err)
			}
			r.clock.jump(time.Hour)
			if _, err := r.update(r.ctx(), "o", "", public("newer", "w2")); !apierrors.IsForbidden(err) {
				t.Errorf("a public write: %v, want 403", err)
			}
			r.hub.sweep(r.ctx(), synchronously)
			if left := r.keysBelow("intents"); len(left) > 0 {
				t.Errorf("intents after the term: %q, want none", left)
			}
			if err := r.delete(r.ctx(), "o"); !apierrors.IsForbidden(err) {
				t.Errorf("a deletion: %v, want 403", err)
			}
			if obj, err := r.get(r.ctx(), "o"); err != nil || obj.Spec.Text != "base" {
				t.Errorf("get = %+v, %v, want the old text", obj, err)
			}
			r.repo.mu.Lock()
			if len(r.repo.calls) > 0 {
				t.Errorf("got the PDS calls %v, want none", r.repo.calls)
			}
			r.repo.mu.Unlock()
			r.repo.land()
			r.mount(AccessReadWrite)
			obj, _ := converged(t, "o", r)
			if obj.Spec.Text != "new" || hasLabels(obj, "w1") || hasLabels(obj, "w2") || obj.Status.Phase != "Held" {
				t.Errorf("view after access returned = %+v, want the new text and phase without the labels", obj)
			}
		})
	}
}
