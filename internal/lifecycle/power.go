package lifecycle

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The power request is copied to an existing ComputeContract, and the fingerprint of the spec
// excludes it. A new power request therefore never makes a guest outdated, and never triggers a
// replacement.

// syncPower adds the actions that copy the contract's power request to its ComputeContracts.
func (s step) syncPower(r *result) {
	c := s.Deployment.contract(s.name)
	if s.want != wantRequested {
		return
	}
	for _, cc := range []*v1alpha1.ComputeContract{r.current, r.replacement} {
		want := c.Power()
		switch {
		case cc == r.current && s.halts(cc):
			want.PowerState = v1alpha1.PowerStopped
		case s.committed() && compute.Role(cc) == v1alpha1.DataFenced && compute.Claimed(s.replacement):
			continue // A restart would end the fence, and the guest would serve outdated data.
		case cc == r.replacement && compute.Role(cc) == v1alpha1.DataFenced && !inEffect(r.replacementEntry):
			continue // The same applies while the old guest is released.
		}
		if editable(cc) && cc.Spec.Power() != want {
			r.acts = append(r.acts, Action{Do: SetPower, Contract: s.name, Name: cc.Name, UID: cc.UID, Power: want, Confirm: true})
		}
	}
	if editable(r.current) && !s.committed() && !compute.AwaitsRestore(r.current) {
		r.power = powerCondition(c, r.current)
	}
}

// halts reports whether the host must stop the old guest of a rollback, which has failed to stop its processes.
func (s step) halts(old *v1alpha1.ComputeContract) bool {
	if !s.moves() || compute.Role(old) != v1alpha1.DataFenced {
		return false
	}
	return compute.Data(old).FinalBackupFailed && (compute.StoppedOrStopping(old) || !compute.FenceConfirmed(old))
}

// powerCondition returns the state of a contract's power request, or nil if the contract never had
// a power request.
func powerCondition(c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) *metav1.Condition {
	reported := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionPowerApplied)
	current := cc.Spec.Power() == c.Power()
	switch {
	case current && reported == nil && c.Power() == (v1alpha1.AwardPower{}):
		return nil
	case current && reported != nil && reported.ObservedGeneration == cc.Generation:
		return reported
	}
	return &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonPowerPending, Message: "waiting for the requester" + requesterRemedy}
}

// powerProblem returns why the contract's guest is not in the requested power state, or nil.
func (r result) powerProblem() *metav1.Condition {
	if r.power != nil && r.power.Status != metav1.ConditionTrue {
		return r.power
	}
	if c := r.condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue); c != nil && r.current.Spec.PowerState != v1alpha1.PowerStopped {
		return c
	}
	return nil
}

var powerReasons = []string{
	v1alpha1.ReasonPowerPending, v1alpha1.ReasonPowerUnsupported, v1alpha1.ReasonUserDataRuns, v1alpha1.ReasonBackingUp,
	v1alpha1.ReasonStopped, v1alpha1.ReasonPoweredOff, v1alpha1.ReasonSuspended,
}

// describeProblems returns a reason and a message for the contracts that have a problem. The reason
// is taken from the first such contract, and the message lists all of them. The reason is empty if
// no contract has a problem.
func describeProblems(results []result, problem func(result) *metav1.Condition) (reason, message string) {
	affected := func(r result) bool { return problem(r) != nil }
	first := slices.IndexFunc(results, affected)
	if first < 0 {
		return "", ""
	}
	if reason = problem(results[first]).Reason; !slices.Contains(powerReasons, reason) {
		reason = v1alpha1.ReasonPowerPending // another fulfiller may use any reason
	}
	return reason, joinNames(explained(results, affected, func(r result) string { return problem(r).Message }))
}

// setPowerApplied sets the deployment's PowerApplied condition, or removes it if no contract uses power requests.
func setPowerApplied(out *[]metav1.Condition, set func(kind string, is bool, reason, message string), results []result) {
	reason, message := describeProblems(results, func(r result) *metav1.Condition {
		if r.power == nil || r.power.Status == metav1.ConditionTrue {
			return nil
		}
		return r.power
	})
	switch {
	case reason != "":
		set(v1alpha1.ConditionPowerApplied, false, reason, message)
	case slices.ContainsFunc(results, func(r result) bool { return r.power != nil }):
		set(v1alpha1.ConditionPowerApplied, true, v1alpha1.ReasonPowerApplied, "")
	default:
		meta.RemoveStatusCondition(out, v1alpha1.ConditionPowerApplied)
	}
}

// stopReason returns status.guests[].stopReason.
func (r result) stopReason() string {
	if c := r.condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue); c != nil && slices.Contains(powerReasons, c.Reason) {
		return c.Reason
	}
	return ""
}
