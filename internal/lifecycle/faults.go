package lifecycle

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// judge applies fault.Rules to the contract's guest. The deployment knows better than the ComputeContract
// which checks and which power state are wanted.
func (r result) judge() fault.Verdict {
	if r.current == nil {
		return fault.Verdict{}
	}
	var power *metav1.Condition
	if r.power != nil && r.power.Status != metav1.ConditionTrue {
		power = &metav1.Condition{Status: metav1.ConditionFalse, Reason: r.power.Reason, Message: r.power.Message}
	}
	conditions := fault.With(fault.With(r.current.Status.Conditions, v1alpha1.ConditionPowerApplied, power), v1alpha1.ConditionHealthy, r.unmetChecks)
	return fault.Judge(conditions, r.current.Spec.PowerState == v1alpha1.PowerStopped)
}

// unready returns the fault with the highest priority that keeps a guest from being Ready, or nil. The
// message names all guests with that kind of fault.
func unready(results []result) (first *fault.Finding, message string) {
	findings := map[string]*fault.Finding{}
	for _, r := range results {
		if f := r.judge().DeploymentReady; f != nil {
			if findings[r.name] = f; first == nil || f.Priority < first.Priority {
				first = f
			}
		}
	}
	if first == nil {
		return nil, ""
	}
	affected := func(r result) bool {
		f := findings[r.name]
		return f != nil && f.Unready == first.Unready && (f.Down || f.Found.Status == first.Found.Status)
	}
	return first, "these guests " + first.Unready + ": " + joinNames(explained(results, affected, func(r result) string {
		if first.State == v1alpha1.GuestUnreachable {
			return r.current.Status.Endpoint
		}
		return findings[r.name].Found.Message
	}))
}
