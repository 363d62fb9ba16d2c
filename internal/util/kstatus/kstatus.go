// Package kstatus sets the conditions by which the kstatus library judges an object of any kind.
package kstatus

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Helm and Flux wait for the health that the library computes from these conditions.
// An object has at most one of the two conditions, and a condition is present only while it is True.
const (
	// ConditionReconciling means that the object can still reach its desired state by itself.
	ConditionReconciling = "Reconciling"
	// ConditionStalled means that a person must act. Use Reconciling instead if another object of
	// the same Helm release can fix the problem.
	//
	// For example, suppose that an object is Stalled because a Secret is missing, and a Helm
	// upgrade adds the Secret. The object's generation does not change, so the old Stalled
	// condition still appears current. Helm then sees that condition and fails the upgrade.
	ConditionStalled = "Stalled"
)

// Health is the verdict on an object. The zero value means that the object is in its desired state.
type Health struct {
	// Type is ConditionReconciling, ConditionStalled or empty.
	Type string
	// Reason and Message describe the cause.
	Reason, Message string
}

// ReasonNotObserved is the reason of Unobserved.
const ReasonNotObserved = "NotObserved"

// Unobserved returns the verdict for a spec that no controller has seen yet. A new object needs
// this verdict, because kstatus treats an object as healthy if it has neither conditions nor an
// observedGeneration.
func Unobserved() Health {
	return Health{Type: ConditionReconciling, Reason: ReasonNotObserved, Message: "no controller has processed this spec yet; if this persists, check that the controllers are running"}
}

// SetHealth updates the conditions to reflect a verdict. It modifies the slice's elements in place.
func SetHealth(conditions *[]metav1.Condition, v Health, generation int64, now time.Time) {
	for _, kind := range []string{ConditionReconciling, ConditionStalled} {
		if kind != v.Type {
			meta.RemoveStatusCondition(conditions, kind)
		}
	}
	if v.Type == "" {
		return
	}
	if v.Message == "" {
		v.Message = v.Reason // Helm and Argo CD show only the message.
	}
	meta.SetStatusCondition(conditions, metav1.Condition{
		Type: v.Type, Status: metav1.ConditionTrue, Reason: v.Reason, Message: v.Message,
		ObservedGeneration: generation, LastTransitionTime: metav1.NewTime(now).Rfc3339Copy(),
	})
}
