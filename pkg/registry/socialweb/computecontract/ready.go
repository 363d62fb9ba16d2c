package computecontract

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/health"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// completeReady derives the Ready condition from the contract's phase. Kubernetes tools wait for
// that condition. The server derives it so that it is present whichever controller fulfills the
// contract.
//
// A contract is Ready in the phases Held and Released. However, a Held contract is not Ready while
// its guest is unreachable, has not booted, does not pass its checks, or is stopped although it should run.
func completeReady(c *socialweb.ComputeContract, clk clock.PassiveClock) {
	if c.Status.Phase == "" {
		return // Validation rejects an empty phase.
	}
	status := metav1.ConditionFalse
	if c.Status.Phase == socialweb.ComputeHeld || c.Status.Phase == socialweb.ComputeReleased {
		status = metav1.ConditionTrue
	}
	reason, message := string(c.Status.Phase), c.Status.Message
	if unmet := unmetChecks(c); unmet != nil {
		status, reason, message = metav1.ConditionFalse, unmet.Reason, unmet.Message
	}
	boot := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionGuestBooted)
	if c.Status.Phase == socialweb.ComputeHeld && boot != nil && boot.Status == metav1.ConditionFalse {
		status, reason, message = metav1.ConditionFalse, boot.Reason, boot.Message
	}
	probe := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionGuestReachable)
	if c.Status.Phase == socialweb.ComputeHeld && probe != nil && probe.Status == metav1.ConditionFalse {
		status, reason, message = metav1.ConditionFalse, v1alpha1.ReasonGuestUnreachable, probe.Message
	}
	stop := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionGuestStopped)
	if c.Status.Phase == socialweb.ComputeHeld && stop != nil && stop.Status == metav1.ConditionTrue && c.Spec.PowerState != socialweb.PowerStopped {
		status, reason, message = metav1.ConditionFalse, stop.Reason, stop.Message
	}
	meta.SetStatusCondition(&c.Status.Conditions, metav1.Condition{
		Type: socialweb.ConditionReady, Status: status, Reason: reason, Message: message,
		ObservedGeneration: c.Generation, LastTransitionTime: metav1.NewTime(clk.Now()).Rfc3339Copy(),
	})
	health.Set(&c.Status.Conditions, healthOf(c), c.Generation, clk.Now())
}

// unmetChecks returns why a guest that should run does not pass its checks, or nil.
func unmetChecks(c *socialweb.ComputeContract) *metav1.Condition {
	if c.Status.Phase != socialweb.ComputeHeld || c.Spec.PowerState == socialweb.PowerStopped {
		return nil
	}
	versioned := &v1alpha1.ComputeContract{}
	_ = v1alpha1.Convert_socialweb_ComputeContract_To_v1alpha1_ComputeContract(c, versioned, nil) // The conversion only copies fields.
	if result := compute.Health(versioned); result != nil && result.Status != metav1.ConditionTrue {
		return result
	}
	return nil
}
