package repostore

import (
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// In this test, the PDS commits the putRecord call of an update request. Many other writes follow,
// so the stored object (view) no longer contains the request's nonce. The request therefore tries
// to write the object's private part again. Every attempt conflicts with another write. The request
// must return 504 and not 409, because its record was committed.
func TestContendedUpdateWithACommittedPutGets504(t *testing.T) {
	t.Parallel()
	a, b, _ := newReplicaPair(t)
	committed, lost := false, 0
	a.hub.failpoint = func(point string) bool {
		switch {
		case point == "update.before-view" && !committed:
			committed = true
			for i := range objectdb.EarlierNonces + 1 { // The first of these writes settles the intent.
				if _, err := b.update(b.ctx(), "o", "", public(fmt.Sprint("later", i), "later")); err != nil {
					t.Error(err)
				}
			}
		case point == "update.before-intent" && committed:
			lost++
			if _, err := b.update(b.ctx(), "o", "", func(w *widget) error { w.Labels["lost"] = fmt.Sprint(lost); return nil }); err != nil {
				t.Error(err)
			}
		}
		return a.gates.step(point)
	}
	if _, err := a.update(a.ctx(), "o", "", public("new", "w1")); !apierrors.IsTimeout(err) {
		t.Errorf("after %d tries: %v, want a timeout", lost, err)
	}
	if lost != attempts-1 {
		t.Errorf("the update lost %d races, want attempts-1", lost)
	}
	if obj, _ := converged(t, "o", b, a); !hasLabels(obj, "w1") {
		t.Errorf("labels = %v, want the label of the committed put", obj.Labels)
	}
}
