package lifecycle

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// obstacle returns the value of GuestStatus.Obstacle.
func (o *Observed) obstacle(r result, p progress) string {
	switch {
	case slices.Contains([]string{v1alpha1.ReasonPowerUnsupported, v1alpha1.ReasonSuspended, v1alpha1.ReasonFenced, v1alpha1.ReasonPortsMissing}, p.cause):
		return p.cause
	case modeOf(o.Deployment).want(o.Deployment.contract(r.name)) != wantRequested:
		return ""
	}
	return o.guestObstacle(r)
}

// guestObstacle returns what keeps the newest guest of a requested contract from becoming ready.
func (o *Observed) guestObstacle(r result) string {
	newest := r.current
	if inEffect(r.replacementEntry) {
		newest = r.replacement
	}
	lacksSecret := func(c metav1.Condition) bool {
		return c.Reason == v1alpha1.ReasonSecretMissing && (c.Type == v1alpha1.ConditionConfigured || c.Type == v1alpha1.ConditionRestored)
	}
	switch {
	case newest != nil && slices.ContainsFunc(newest.Status.Conditions, lacksSecret):
		return v1alpha1.ReasonSecretMissing
	case r.phase() == v1alpha1.ContractPhaseFailed && r.status.Receipt != "":
		return "" // A host has run the guest, and the contract waits for its retry.
	case o.waitsForHost(r) && (newest == nil || newest.Status.Winner == "" || Finished(newest)):
		return v1alpha1.ReasonNoHost
	case newest == nil:
		return ""
	case compute.Unreachable(newest), r.move != nil && r.current != nil && compute.Unreachable(r.current):
		return v1alpha1.ReasonGuestUnreachable
	case o.failsChecks(r.name, newest):
		return v1alpha1.ReasonCheckFailed
	}
	if f := r.judge().Health; f != nil && (f.Reason == v1alpha1.ReasonNotDelivered || f.Reason == v1alpha1.ReasonConnectionFailed) {
		return f.Reason
	}
	return ""
}

// failsChecks reports whether a guest does not pass its checks, although its user data has had time to start the services.
func (o *Observed) failsChecks(contract string, cc *v1alpha1.ComputeContract) bool {
	if s := (step{Observed: o, name: contract}); !compute.Held(cc) || compute.Stopped(cc) || s.unmetChecks(cc) == nil {
		return false
	}
	applying := compute.Condition(cc, v1alpha1.ConditionConfigured, metav1.ConditionUnknown) != nil
	return !applying || cc.Status.HeldAt != nil && o.Now.Sub(cc.Status.HeldAt.Time) >= model.UserDataTimeout
}
