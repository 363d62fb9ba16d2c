package requester

import (
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// setProgress sets the BidderFound condition and status.message. The message is public.
func (d *decider) setProgress(reason, message string) {
	d.status.Message = printable.Message(message)
	status := metav1.ConditionFalse
	if reason == v1alpha1.ReasonAwarded || reason == v1alpha1.ReasonHeld {
		status = metav1.ConditionTrue
	}
	d.setCondition(v1alpha1.ConditionBidderFound, status, reason, message)
}

func (d *decider) setCondition(kind string, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&d.status.Conditions, metav1.Condition{
		Type: kind, Status: status, Reason: reason, Message: printable.Message(message),
		ObservedGeneration: d.Contract.Generation, LastTransitionTime: *d.now(),
	})
}

func condition(all []metav1.Condition, kind string) *metav1.Condition {
	return meta.FindStatusCondition(all, kind)
}

// sameStatus reports whether two statuses are equal. It ignores observedGeneration in every
// condition except PowerApplied. In that condition, the generation identifies the applied power
// request.
func sameStatus(a, b *v1alpha1.ComputeContractStatus) bool {
	x, y := a.DeepCopy(), b.DeepCopy()
	for _, s := range []*v1alpha1.ComputeContractStatus{x, y} {
		for i := range s.Conditions {
			if s.Conditions[i].Type != v1alpha1.ConditionPowerApplied {
				s.Conditions[i].ObservedGeneration = 0
			}
		}
	}
	return equality.Semantic.DeepEqual(x, y)
}

// statusTime returns a host's time as the API stores it. It returns nil if the time is zero or cannot be stored.
func statusTime(t time.Time) *metav1.Time {
	if t.Unix() <= 0 || t.UTC().Year() > 9999 {
		return nil
	}
	return new(metav1.Unix(t.Unix(), 0))
}
