package compute

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// RequiredPower returns the part of a power request that the host must support. A Stop that is only the
// default excludes no host, and nothing waits for the host to confirm it.
func RequiredPower(c *v1alpha1.ComputeContract) v1alpha1.AwardPower {
	power := c.Spec.Power()
	if model.Enabled(c.Annotations[model.AnnotationStopByDefault]) {
		power.OnPowerOff = ""
	}
	return power
}

// PowerRemark returns what the host has said about a power request that it has applied, or "". The contract may be nil.
func PowerRemark(c *v1alpha1.ComputeContract) string {
	if applied := Condition(c, v1alpha1.ConditionPowerApplied, metav1.ConditionTrue); applied != nil {
		return applied.Message
	}
	return ""
}
