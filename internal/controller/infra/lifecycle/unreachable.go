package lifecycle

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func (r result) unreachable() bool {
	return r.condition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse) != nil
}

// unreachableDeadline returns when the contract's unreachable guest is due for replacement. It
// returns zero unless both the deployment and the contract have opted in.
func (s step) unreachableDeadline() time.Time {
	after := s.Deployment.Spec.ReplaceUnreachableAfterSeconds
	if after == nil || s.want != wantRequested || !renews(s.Deployment.contract(s.name), v1alpha1.ContractPhaseFailed) ||
		terminal(s.phase()) || !s.matches(s.entry, s.found) || contractPhases[s.found.Status.Phase] == v1alpha1.ContractPhaseReleasing || Finished(s.found) {
		return time.Time{}
	}
	if power := s.Deployment.contract(s.name).Power(); power.PowerState == v1alpha1.PowerStopped || power != s.found.Spec.Power() {
		return time.Time{} // a power request never triggers a replacement
	}
	c := meta.FindStatusCondition(s.found.Status.Conditions, v1alpha1.ConditionGuestReachable)
	if c == nil || c.Status != metav1.ConditionFalse {
		return time.Time{}
	}
	return c.LastTransitionTime.Add(time.Duration(*after) * time.Second)
}

// replacesUnreachable reports whether to replace the guest now. The guest is kept while no new
// guest could be requested, and while a replacement is already in progress.
func (s step) replacesUnreachable() bool {
	deadline := s.unreachableDeadline()
	return !deadline.IsZero() && !s.Now.Before(deadline) && s.other == nil && s.Gate.Allowed && !s.Deployment.withheld(s.name) &&
		!meta.IsStatusConditionFalse(s.found.Status.Conditions, v1alpha1.ConditionRecordsWritable)
}
