package repostore

import (
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// In this test, the default AtprotoRepo exists but is not mounted yet. A create request must fail.
// It must not create an object that has no record.
func TestDefaultThatIsNotMountedYet(t *testing.T) {
	r := newReplicaWithObject(t)
	r.hub.ExpectDefault(r.ws, testRepo, true)
	if w, err := r.create(r.ctx(), aWidget("a", "x")); err != nil || w.Spec.Record.Repo != testRepo {
		t.Errorf("with the default: %+v, %v, want a binding to the default", w.Spec.Record, err)
	}
	r.hub.RemoveRepo(r.ws, testRepo)
	if w, err := r.create(r.ctx(), aWidget("b", "x")); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("while the default is not mounted: %+v, %v, want 503", w, err)
	}
	r.hub.ExpectDefault(r.ws, testRepo, false)
	if w, err := r.create(r.ctx(), aWidget("b", "x")); err != nil || w.Spec.Record.Repo != "" {
		t.Errorf("in a workspace without a default: %+v, %v, want a private object", w, err)
	}
}
