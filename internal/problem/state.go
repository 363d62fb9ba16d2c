package problem

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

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
	when := fault.CauseOf(g.status.State)
	if g.status.State == v1alpha1.GuestRestoreFailed { // The table has only the states of a guest that has its data.
		when = &fault.When{Condition: v1alpha1.ConditionRestored, Status: isFalse}
	}
	if when == nil {
		return nil
	}
	cause := metav1.Condition{
		Type: when.Condition, Status: when.Status, Reason: cmp.Or(g.status.Reason, string(g.status.State)), Message: g.status.Message, LastTransitionTime: g.status.Since,
	}
	return g.firstMatch(slices.Concat(offlineRules, serviceRules, dataRules), []metav1.Condition{cause}, g.now)
}
