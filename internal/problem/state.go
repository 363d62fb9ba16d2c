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
	when := fault.ConditionOf(g.status.State)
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

// ofCause returns the problem that fault.Causes has for the cause in the guest's entry, or nil.
func (g *guest) ofCause() *Problem {
	cause := fault.CauseNamed(g.status.Cause)
	if cause.Severity == "" || !g.runsHere() || g.deployment.Meta.DeletionTimestamp != nil {
		return nil
	}
	return g.problem(cmp.Or(cause.Names, cause.Name), cause.Severity, cause.Remedy, cause.Command)
}

// unreadBackupProblem returns the problem of a guest's backups if its ComputeContract is unknown.
func (g *guest) unreadBackupProblem() *Problem {
	p := g.status.BackupProblem
	if g.current != nil || p == nil || !g.deployment.HasGuest(g.Contract) {
		return nil
	}
	return g.firstMatch(dataRules, []metav1.Condition{{Type: v1alpha1.ConditionBackedUp, Status: isFalse, Reason: p.Reason, Message: p.Message}}, g.now)
}
