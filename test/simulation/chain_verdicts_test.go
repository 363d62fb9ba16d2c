package simulation

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/client"
	modelview "socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/deployment"
)

// Every status that the controller writes gives each reader the same verdict:
//
//	V1 Stalled is True if a contract has failed, Reconciling if one waits, and Ready if all are ready.
//	V2 `wait` and the other commands end with a success only if the verdict is Reached, and always end if it is Failed.
//	V3 `list` has the verdict, and `kubectl get` shows the state or the cause of a contract that has failed.
//
// Once the controllers are idle, the verdict also agrees with the problems and with the guests:
//
//	V4 A contract that has failed has a problem, unless the user has asked for that result.
//	V5 A requested contract that has reached its spec has a guest that serves, and no problem that says otherwise.

func contractsWith(d *modelview.Deployment, verdict v1alpha1.Verdict) []v1alpha1.GuestStatus {
	return slices.DeleteFunc(slices.Clone(d.Status.States), func(g v1alpha1.GuestStatus) bool { return g.Verdict != verdict })
}

func isManagedElsewhere(g v1alpha1.GuestStatus) bool {
	return g.State == v1alpha1.GuestManagedElsewhere
}

func (s *site) checkVerdicts(d *modelview.Deployment) {
	is := func(kind string) bool { return meta.IsStatusConditionTrue(d.Status.Conditions, kind) }
	if d.Status.ObservedGeneration != d.Meta.Generation || d.Meta.DeletionTimestamp != nil || len(d.Status.States) == 0 {
		return
	}
	failed, waits := len(contractsWith(d, v1alpha1.VerdictFailed)) > 0, len(contractsWith(d, v1alpha1.VerdictWaiting)) > 0
	ready := !slices.ContainsFunc(d.Status.States, func(g v1alpha1.GuestStatus) bool { return !g.Ready })
	concernsAll := modelview.HasEnded(d) || is("OnHold") || is("ExpiredAtFirstSight") || meta.IsStatusConditionFalse(d.Status.Conditions, "RecordValid")
	if !concernsAll && (is("Stalled") != failed || is("Reconciling") != (waits && !failed) || is("Ready") != ready) {
		s.violate("V1: %s has the entries %+v, but the conditions %+v", d.Name, d.Status.States, d.Status.Conditions)
	}
	if reached, err := client.CheckOutcome(d); reached && failed || reached && waits && !is("Complete") || failed && err == nil && !modelview.HasEnded(d) {
		s.violate("V2: wait returns %t and %v for the entries %+v", reached, err, d.Status.States)
	}
	column := deployment.Infra().Columns.Narrow[0].Cell(d.Object)
	for _, listed := range client.Summarize(d, false, s.contracts.items) {
		g := d.Status.StateOf(listed.Contract)
		if is("OnHold") {
			continue // The storage sets a hold before the controller has seen it.
		}
		if g == nil && d.Declared(listed.Contract) == nil && slices.ContainsFunc(d.Status.States, isManagedElsewhere) {
			continue // The record shows that another installation still releases a removed contract.
		}
		if p := client.ProgressOf(g); p.Ready != (g.Verdict == v1alpha1.VerdictReached) || g.Verdict == v1alpha1.VerdictFailed && (!p.Blocked || p.Obstacle == "") {
			s.violate("V2: a command has the progress %+v for the entry %+v", p, g)
		}
		if listed.Verdict != g.Verdict || !strings.EqualFold(strings.ReplaceAll(string(listed.State), " ", ""), string(g.State)) {
			s.violate("V3: list shows %s and %s for the entry %+v", listed.State, listed.Verdict, g)
		}
		shown := strings.Split(strings.Replace(column, "Degraded", "Failed", 1), ",")
		if g.Verdict == v1alpha1.VerdictFailed && !slices.Contains(shown, string(g.State)) && !slices.Contains(shown, g.Cause) {
			s.violate("V3: kubectl get shows %s for the entry %+v", column, g)
		}
	}
}

// chosenFailures are the causes that result from a user's instruction.
var chosenFailures = []string{"MoveAborted", "NotRequested", "ObserveOnly", "NotWritable", "Expired"}

func (s *site) checkVerdictsAgainstProblems(problems []problem.Problem) {
	for _, v := range sortedValues(s.views) {
		for _, g := range v.Status.States {
			own := slices.DeleteFunc(slices.Clone(problems), func(p problem.Problem) bool { return p.Name != v.Name || cmp.Or(p.Contract, g.Contract) != g.Contract })
			if g.Verdict == v1alpha1.VerdictFailed && len(own) == 0 && !slices.Contains(chosenFailures, g.Cause) {
				s.violate("V4: %s has no problem, but the entry %+v", v.Name, g)
			}
			i := slices.IndexFunc(v.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.Name == g.Contract })
			runs := i >= 0 && !isJob(v.Name) && v.Spec.Contracts[i].State == v1alpha1.ContractRequested && v.Spec.Contracts[i].PowerState != v1alpha1.PowerStopped
			denied := slices.ContainsFunc(own, func(p problem.Problem) bool {
				return slices.Contains([]string{"NoGuest", "ChangeNotApplied", "MoveBlocked", "UserDataFailed", "CheckFailed"}, p.Reason)
			})
			if g.Verdict == v1alpha1.VerdictReached && runs && (denied || s.servingGuest(v, g.Contract) == nil) {
				s.violate("V5: %s has the entry %+v, but the guest %v and the problems %+v", v.Name, g, s.servingGuest(v, g.Contract), own)
			}
		}
	}
}

func TestAChangeThatAStoppedGuestLacksIsAProblem(t *testing.T) {
	t.Parallel()
	checkSchedule(t, 365, newWritesSchedule(365))
}
