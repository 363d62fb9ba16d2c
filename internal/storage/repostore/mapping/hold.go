package mapping

import (
	"cmp"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

const conditionOnHold = "OnHold"

// The storage owns the OnHold condition while the condition has one of these reasons. With any
// other reason, the deployment controller owns it.
const (
	ReasonRolledBack  = "RepositoryRolledBack"
	ReasonObserveOnly = "ChangedWhileObserveOnly"
)

// HoldReason returns the reason why the object with this stamp is on hold.
func HoldReason(st objectdb.Stamp) string { return cmp.Or(st.HoldReason, ReasonRolledBack) }

// ShowHold makes the condition OnHold agree with the stamp.
func (t *Translator) ShowHold(obj runtime.Object, st objectdb.Stamp) {
	conditions := t.mapper.Conditions(obj)
	if conditions == nil {
		return
	}
	if !st.Held {
		if c := meta.FindStatusCondition(*conditions, conditionOnHold); c != nil && (c.Reason == ReasonRolledBack || c.Reason == ReasonObserveOnly) {
			meta.RemoveStatusCondition(conditions, conditionOnHold)
		}
		return
	}
	state, accepting := "contains a different version of the record", "use that version, which can release or request guests"
	if st.Missing() {
		state, accepting = "no longer contains the record", "delete the deployment and its guests"
	}
	cause := "the repository appears to have been rolled back"
	if st.HoldReason == ReasonObserveOnly {
		cause = "the repository was changed by another client while execution was ObserveOnly,"
	}
	collection := t.mapper.Collection()
	name, _ := meta.NewAccessor().Name(obj) // Every stored object has metadata.
	target := strings.ToLower(collection[strings.LastIndexByte(collection, '.')+1:]) + "/" + name
	t.SetCondition(obj, metav1.Condition{
		Type: conditionOnHold, Status: metav1.ConditionTrue, Reason: HoldReason(st),
		Message: cause + " and " + state +
			". Run `kubectl infra resume " + target + "` with --republish to write this object to the repository, or with --accept to " + accepting,
	})
}
