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
