package repostore

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
)

// invalidRecords returns records that cannot be decoded as widgets.
func invalidRecords() map[string]map[string]any {
	return map[string]map[string]any{
		"another type":  {"$type": "com.example.other", "text": "x"},
		"no text":       {"$type": widgetCollection},
		"text a number": {"$type": widgetCollection, "text": int64(7)},
		"items a list":  {"$type": widgetCollection, "text": "x", "items": []any{"a"}},
		"item a number": {"$type": widgetCollection, "text": "x", "items": map[string]any{"a": int64(1)}},
	}
}

// putBytes stores arbitrary bytes as a record, as a PDS without validation would.
func (r *memRepo) putBytes(key atproto.Key, b []byte, cid string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commitLocked(externalActor, key, b, cid, false)
}

// An invalid record is neither hidden nor overwritten. Its object keeps the last valid declaration
// and reports the error in a condition. Private writes and other objects keep working, and the
// object recovers when the record is fixed.
func TestInvalidRecord(t *testing.T) {
	for name, record := range invalidRecords() {
		t.Run(name, func(t *testing.T) {
			r := newReplicaWithObject(t)
			if _, err := r.create(r.ctx(), aWidget("other", "fine")); err != nil {
				t.Fatal(err)
			}
			r.repo.editExternally(recordKey("o"), record)
			checkInvalid(t, r, mustCID(record))
			commits := r.repo.commits()
			if _, err := r.update(r.ctx(), "o", "", public("try", "l")); !apierrors.IsConflict(err) || !strings.Contains(err.Error(), recordURIOf("o")) {
				t.Errorf("a change of the declaration: %v, want 409 with the record's URI", err)
			}
			if _, err := r.label(r.ctx(), "o", "private"); err != nil {
				t.Errorf("a private change: %v, want success", err)
			}
			if err := r.setPhase(r.ctx(), "o", "Held"); err != nil {
				t.Errorf("a status: %v, want success", err)
			}
			r.publish(t)
			if n := r.repo.commits(); n != commits {
				t.Errorf("got %d commits over an invalid record, want 0", n-commits)
			}
			r.repo.editExternally(recordKey("o"), widgetRecord("fixed"))
			obj, err := r.get(r.ctx(), "o")
			if err != nil || obj.Spec.Text != "fixed" || !hasLabels(obj, "private") || !meta.IsStatusConditionTrue(obj.Status.Conditions, mapping.ConditionRecordValid) {
				t.Errorf("after the fix: %+v, %v, want a valid object with the new text", obj, err)
			}
			r.publish(t)
			checkInSync(t, r, "Held")
		})
	}
}

func checkInvalid(t *testing.T, r *replica, cid string) {
	t.Helper()
	for range 2 { // The state must persist after the events are delivered.
		obj, err := r.get(r.ctx(), "o")
		if err != nil || obj.Spec.Text != "base" || obj.UID != "uid-o" || obj.Generation != 1 {
			t.Fatalf("GET: %+v, %v, want the last valid object", obj, err)
		}
		c := meta.FindStatusCondition(obj.Status.Conditions, mapping.ConditionRecordValid)
		if c == nil || c.Status != metav1.ConditionFalse || !strings.Contains(c.Message, cid) {
			t.Errorf("condition %+v does not name %s", c, cid)
		}
		if obj.Status.Record.CID != cid {
			t.Errorf("status.record.cid %s, want %s", obj.Status.Record.CID, cid)
		}
		r.deliverAll()
		if all, err := r.list(r.ctx()); err != nil || len(all) != 2 {
			t.Errorf("LIST: %d objects, %v, want 2 objects", len(all), err)
		}
	}
}

// A record that is already invalid when it is first seen still gets an object, which can be deleted
// through the API.
func TestInvalidAtFirstSight(t *testing.T) {
	w := newWorld(t)
	r := w.replica("A")
	for name, record := range invalidRecords() {
		rkey := strings.ReplaceAll(name, " ", "-")
		w.repo.editExternally(recordKey(rkey), record)
	}
	float := []byte{0xa1, 0x64, 't', 'e', 'x', 't', 0xfb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0} // {"text": 1.5}
	w.repo.putBytes(recordKey("float"), float, mustCIDOfBytes(float))
	all, err := r.list(r.ctx())
	if err != nil || len(all) != len(invalidRecords())+1 {
		t.Fatalf("got %d objects and error %v, want one object for each record", len(all), err)
	}
	for name, obj := range all {
		if !meta.IsStatusConditionFalse(obj.Status.Conditions, mapping.ConditionRecordValid) || obj.UID == "" || obj.Spec.Text != "" {
			t.Errorf("%s is %+v, want an empty object with RecordValid=False", name, obj)
		}
		if err := r.delete(r.ctx(), name); err != nil {
			t.Errorf("delete %s: %v", name, err)
		}
	}
	if held, err := r.list(r.ctx()); err != nil || len(held) > 0 || w.repo.value(recordKey("float")) != nil {
		t.Errorf("list = %v, %v, want all objects and records deleted", held, err)
	}
}
