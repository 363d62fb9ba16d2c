package lifecycle

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// confirmationTerm is how long the requester's confirmation that a guest is unreachable stays
// valid.
const confirmationTerm = time.Minute

// unreachableDeadline returns when the contract's unreachable guest is due for replacement. It
// returns zero unless both the deployment and the contract have opted in.
func (s step) unreachableDeadline() time.Time {
	after := s.Deployment.Spec.ReplaceUnreachableAfterSeconds
	switch {
	case after == nil || !renews(s.Deployment.contract(s.name), v1alpha1.ContractPhaseFailed):
		return time.Time{}
	case s.want != wantRequested || terminal(s.phase()):
		return time.Time{}
	case s.currentEnded() || s.current.Status.Phase == v1alpha1.ComputeReleasing:
		return time.Time{}
	}
	if power := s.Deployment.powerOf(s.Deployment.contract(s.name), s.current); power.PowerState == v1alpha1.PowerStopped || power != s.current.Spec.Power() {
		return time.Time{} // a power request never triggers a replacement
	}
	c := meta.FindStatusCondition(s.current.Status.Conditions, v1alpha1.ConditionGuestReachable)
	if c == nil || c.Status != metav1.ConditionFalse {
		return time.Time{}
	}
	return c.LastTransitionTime.Add(time.Duration(*after) * time.Second)
}

// unreachableTooLong reports whether the status shows that the guest has been unreachable long
// enough to be replaced. It returns false if no new guest can be requested at the moment, or if a
// replacement is already in progress. A move is an exception, because it waits for the old guest.
func (s step) unreachableTooLong() bool {
	switch deadline := s.unreachableDeadline(); {
	case deadline.IsZero() || s.Now.Before(deadline):
		return false
	case !s.Gate.Allowed || s.Deployment.withheld(s.name):
		return false
	case meta.IsStatusConditionFalse(s.current.Status.Conditions, v1alpha1.ConditionRecordsWritable):
		return false
	}
	return s.replacementEntry == nil || s.moves() && !s.committed()
}

// replacesUnreachable reports whether to replace an unreachable guest now. The requester must have
// recently confirmed that the guest is unreachable. The status alone is not enough: it may predate
// a restart, a sleep or a restore, and the requester may not be running.
func (s step) replacesUnreachable() bool {
	if !s.unreachableTooLong() {
		return false
	}
	c := compute.Condition(s.current, v1alpha1.ConditionFailureConfirmed, metav1.ConditionTrue)
	if c == nil || c.ObservedGeneration != s.current.Generation {
		return false
	}
	return !c.LastTransitionTime.Time.Before(s.unreachableDeadline()) && s.Now.Sub(c.LastTransitionTime.Time).Abs() <= confirmationTerm
}

// requestProbe returns a RequestProbe action, which asks the requester to confirm that the guest is
// unreachable. It returns no action if a confirmation is unnecessary or has already been requested.
func (s step) requestProbe(cc *v1alpha1.ComputeContract) []Action {
	const kind = v1alpha1.ConditionFailureConfirmed
	if !s.unreachableTooLong() || meta.IsStatusConditionPresentAndEqual(cc.Status.Conditions, kind, metav1.ConditionUnknown) {
		return nil
	}
	request := condition(kind, false, v1alpha1.ReasonProbeRequested, "the guest is replaced if the requester's next probe fails too", cc.Generation, s.Now)
	request.Status = metav1.ConditionUnknown
	conditions := slices.Clone(cc.Status.Conditions)
	meta.SetStatusCondition(&conditions, request)
	return []Action{{Do: RequestProbe, Contract: s.name, Name: cc.Name, UID: cc.UID, Seen: cc, Conditions: conditions}}
}
