package problem

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// stateCauses contains the condition of a ComputeContract that causes each faulty state.
var stateCauses = map[v1alpha1.GuestState]metav1.Condition{
	v1alpha1.GuestUnhealthy:      {Type: v1alpha1.ConditionHealthy, Status: isFalse},
	v1alpha1.GuestUserDataFailed: {Type: v1alpha1.ConditionConfigured, Status: isFalse},
	v1alpha1.GuestBootFailed:     {Type: v1alpha1.ConditionGuestBooted, Status: isFalse},
	v1alpha1.GuestUnreachable:    {Type: v1alpha1.ConditionGuestReachable, Status: isFalse},
	v1alpha1.GuestRestoreFailed:  {Type: v1alpha1.ConditionRestored, Status: isFalse},
	v1alpha1.GuestSuspended:      {Type: v1alpha1.ConditionGuestStopped, Status: isTrue},
}

// faultOfState judges a guest by its state if its ComputeContract is unknown, for example because another cluster serves it.
func (g *guest) faultOfState() *Problem {
	if g.current != nil {
		return nil
	}
	if g.status.State == v1alpha1.GuestEnding && g.status.Reason == v1alpha1.ReasonNotice {
		p := g.problem(v1alpha1.ReasonNotice, Critical, "Move the guest, or copy the files that you need", "sftp NAME")
		p.Deadline = timeOf(g.status.EndsAt)
		return p
	}
	cause, faulty := stateCauses[g.status.State]
	if !faulty {
		return nil
	}
	cause.Reason, cause.Message, cause.LastTransitionTime = cmp.Or(g.status.Reason, string(g.status.State)), g.status.Message, g.status.Since
	return g.firstMatch(slices.Concat(offlineRules, serviceRules, dataRules), []metav1.Condition{cause}, g.now)
}
