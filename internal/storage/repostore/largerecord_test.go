package repostore

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
)

// If a record is too large for etcd, it is marked as invalid. The repository's other objects are
// still listed. When a condition's message quotes a record, the quoted text is truncated.
func TestHugeRecords(t *testing.T) {
	r := newReplicaWithObject(t)
	r.repo.editExternally(recordKey("fine"), widgetRecord("fine"))
	large := widgetRecord("large")
	large["unknown"] = strings.Repeat("\x01", 900_000) // Each of these bytes takes six bytes in JSON.
	r.repo.editExternally(recordKey("large"), large)
	r.repo.editExternally(recordKey("strange"), map[string]any{"$type": strings.Repeat("x", 900_000), "text": "x"})
	all, err := r.list(r.ctx())
	if err != nil || len(all) != 4 || all["fine"] == nil {
		t.Fatalf("list: %d objects, %v, want 4 objects", len(all), err)
	}
	for _, name := range []string{"large", "strange"} {
		c := meta.FindStatusCondition(all[name].Status.Conditions, mapping.ConditionRecordValid)
		if c == nil || c.Status != "False" || len(c.Message) > 4096 {
			t.Errorf("%s: RecordValid = %.200v, want False with a short message", name, c)
		}
	}
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error {
		w.Annotations["big"] = strings.Repeat("x", 1_600_000)
		return nil
	}); !apierrors.IsRequestEntityTooLargeError(err) {
		t.Errorf("update of an object that is too large for etcd: %.200v, want 413", err)
	}
}
