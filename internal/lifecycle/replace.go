package lifecycle

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// replaceAfter is the minimum time between two requests for a failed contract whose spec has not changed.
const replaceAfter = 10 * time.Minute

// renews reports whether a contract in the given phase gets a new guest because of its replace
// policy.
func renews(c *v1alpha1.Contract, p v1alpha1.ContractPhase) bool {
	if c == nil || p != v1alpha1.ContractPhaseFailed {
		return false
	}
	return c.Replace == v1alpha1.ReplaceOnFailure || c.Replace == v1alpha1.ReplaceOnChange
}

// replaces reports whether a failed contract will get a new ComputeContract.
func (d *Deployment) replaces(contract string) bool {
	c := d.contract(contract)
	// Do not replace a ComputeContract that vanished, because its guest may still be running as an
	// orphan.
	return renews(c, d.lastPhase(contract)) && d.doubt(contract) == "" && modeOf(d).want(c) == wantRequested
}

// replaced reports whether to replace a failed contract now. The failure must already be in the
// status, so that users can see it. If the policy is OnChange and a user has edited the contract,
// the replaceAfter delay does not apply. The edit may have fixed the failure.
func (s step) replaced() bool {
	// The field s.last is nil if a replacement guest has just taken over. In that case, the failure
	// in the status belongs to the previous guest, and is no reason to replace the new one.
	failed := s.last != nil && s.Deployment.replaces(s.name)
	if !failed || !s.lookedUp || s.paused {
		return false
	}
	if s.current == nil || s.due(s.current) {
		return true
	}
	c := s.Deployment.contract(s.name)
	return c.Replace == v1alpha1.ReplaceOnChange && !upToDate(s.Deployment, c, s.current)
}

// due reports whether the delay replaceAfter has passed since a ComputeContract was requested. If
// no controller has claimed the ComputeContract, the delay is measured from its creation.
func (s step) due(cc *v1alpha1.ComputeContract) bool {
	since := cc.Status.RequestedAt
	if since == nil {
		since = &cc.CreationTimestamp
	}
	return !s.Now.Before(since.Add(replaceAfter))
}

// ready reports whether a new guest can take over from the old one. The new guest is ready once it
// has applied its user data. It is also ready once it has been in the phase Held for replaceAfter.
// That period excludes any time during which the controller was stopped or the controller's machine
// was asleep. Finally, a guest is ready if it has started and then powered itself off. In each case,
// the guest must also pass its checks, unless the user has stopped it.
func (s step) ready(cc *v1alpha1.ComputeContract) bool {
	if cc.Spec.Release || configurationFailure(cc) != "" {
		return false
	}
	if s.unmetChecks(cc) != nil && s.Deployment.contract(s.name).PowerState != v1alpha1.PowerStopped {
		return false
	}
	held := cc.Status.HeldAt
	if cc.Status.Phase != v1alpha1.ComputeHeld {
		return cc.Status.Phase == v1alpha1.ComputeReleased && held != nil
	}
	if compute.Unreachable(cc) || compute.BootFailed(cc) {
		return false
	}
	c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionConfigured)
	waited := held != nil && min(s.Now.Sub(held.Time), s.Now.Sub(s.AwakeSince)) >= replaceAfter
	return c == nil || c.Status == metav1.ConditionTrue || waited
}

// configurationFailure explains why a started guest could not be configured. It returns "" if there
// is no such failure.
func configurationFailure(cc *v1alpha1.ComputeContract) string {
	c := compute.Condition(cc, v1alpha1.ConditionConfigured, metav1.ConditionFalse)
	if c == nil || !compute.Held(cc) && cc.Status.HeldAt == nil {
		return "" // before the guest is held, a missing Secret may still be created
	}
	return c.Reason + ": " + c.Message
}

// replacementFailure returns why a new guest can never take over, or "" if it still can.
func replacementFailure(cc *v1alpha1.ComputeContract) string {
	switch why := configurationFailure(cc); {
	case why != "":
		return why
	case Finished(cc) && cc.Status.Message != "":
		return cc.Status.Message
	case Finished(cc):
		return "it is " + string(cc.Status.Phase)
	}
	return ""
}
