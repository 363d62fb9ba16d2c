package mapping

import (
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// The storage owns the condition OnHold while it has this reason. Other reasons belong to the
// deployment controller.
const (
	conditionOnHold  = "OnHold"
	reasonRolledBack = "RepositoryRolledBack"
)

// ShowHold makes the condition OnHold agree with the stamp.
func (t *Translator) ShowHold(obj runtime.Object, st objectdb.Stamp) {
	conditions := t.mapper.Conditions(obj)
	if conditions == nil {
		return
	}
	if !st.Held {
		if c := meta.FindStatusCondition(*conditions, conditionOnHold); c != nil && c.Reason == reasonRolledBack {
			meta.RemoveStatusCondition(conditions, conditionOnHold)
		}
		return
	}
	state, accepting := "contains a different version of the record", "use that version, which can release or request guests"
	if st.Missing() {
		state, accepting = "no longer contains the record", "delete the deployment and its guests"
	}
	collection := t.mapper.Collection()
	name, _ := meta.NewAccessor().Name(obj) // Every stored object has metadata.
	target := strings.ToLower(collection[strings.LastIndexByte(collection, '.')+1:]) + "/" + name
	t.SetCondition(obj, metav1.Condition{
		Type: conditionOnHold, Status: metav1.ConditionTrue, Reason: reasonRolledBack,
		Message: "the repository was rolled back and " + state +
			". Run `kubectl infra resume " + target + "` with --republish to write this object to the repository, or with --accept to " + accepting,
	})
}
