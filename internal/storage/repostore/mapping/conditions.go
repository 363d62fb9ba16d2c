package mapping

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/util/kstatus"
)

// The conditions that the storage sets.
const (
	// ConditionRecordValid is False while the record cannot be decoded as its kind. The object then
	// keeps its last valid declaration.
	ConditionRecordValid = "RecordValid"
	// ConditionSyncConflict is True after a write was rejected because an external edit changed the
	// record first. The next write of the declaration clears the condition.
	ConditionSyncConflict = "SyncConflict"
	// ConditionStatusContested is True if another writer keeps replacing the status in the record.
	// The publisher has then stopped restoring the status.
	ConditionStatusContested = "StatusContested"
)

// SetCondition sets a condition that the storage owns. Such a condition describes the record and
// not the spec, so it has no observedGeneration. If it had one, it would appear outdated after the
// next spec change, and `kubectl wait` would ignore it.
func (t *Translator) SetCondition(obj runtime.Object, c metav1.Condition) {
	conditions := t.mapper.Conditions(obj)
	if conditions == nil {
		return
	}
	c.LastTransitionTime = metav1.NewTime(t.clock.Now().Truncate(1e9))
	meta.SetStatusCondition(conditions, c)
}

// ClearCondition sets a condition to False if it is True.
func (t *Translator) ClearCondition(obj runtime.Object, kind, reason, message string) {
	conditions := t.mapper.Conditions(obj)
	if conditions == nil || !meta.IsStatusConditionTrue(*conditions, kind) {
		return
	}
	t.SetCondition(obj, metav1.Condition{Type: kind, Status: metav1.ConditionFalse, Reason: reason, Message: message})
}

// ConflictCondition returns the SyncConflict condition for a write that conflicted with an external
// edit. The base argument is the resourceVersion that the write was based on. The cid argument is
// the record's CID after the edit.
func ConflictCondition(base, cid string) metav1.Condition {
	return metav1.Condition{
		Type: ConditionSyncConflict, Status: metav1.ConditionTrue, Reason: "RecordWon",
		Message: fmt.Sprintf("a write based on resourceVersion %s was rejected: the record was changed externally to %s", base, cid),
	}
}

func invalidCondition(cid string, fault *InvalidRecordError) metav1.Condition {
	return metav1.Condition{
		Type: ConditionRecordValid, Status: metav1.ConditionFalse, Reason: "InvalidRecord",
		Message: fmt.Sprintf("record %s is not valid: %s. The object keeps its last valid declaration, if any. Correct the record in its repository, "+
			"or ask its owner to. If the account is yours and the object has contracts, `kubectl infra resume NAME --republish` writes them back", cid, fault),
	}
}

func validCondition() metav1.Condition {
	return metav1.Condition{Type: ConditionRecordValid, Status: metav1.ConditionTrue, Reason: "Valid", Message: "the record is valid"}
}

// reasonRecordInvalid is the reason with which a controller sets Stalled while RecordValid is False.
const reasonRecordInvalid = "RecordInvalid"

// dropObsoleteVerdict removes a Stalled condition whose cause was an invalid record or a hold that has ended.
// The generation does not change in that case, so a client that waits would take the verdict for current.
func (t *Translator) dropObsoleteVerdict(obj runtime.Object) {
	conditions, object := t.mapper.Conditions(obj), obj.(metav1.Object)
	if conditions == nil {
		return
	}
	stalled := meta.FindStatusCondition(*conditions, kstatus.ConditionStalled)
	if stalled == nil || stalled.Reason != reasonRecordInvalid && stalled.Reason != conditionOnHold {
		return
	}
	if !meta.IsStatusConditionTrue(*conditions, conditionOnHold) {
		kstatus.SetHealth(conditions, kstatus.Unobserved(), object.GetGeneration(), t.clock.Now())
	}
}
