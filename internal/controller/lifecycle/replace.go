package lifecycle

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// replaceAfter is between two ComputeContracts of a contract at least, where the first has
// failed and the declaration is the same.
const replaceAfter = 10 * time.Minute

// renews tells whether a contract in that phase is to be requested anew.
func renews(c *v1alpha1.Contract, p v1alpha1.ContractPhase) bool {
	return c != nil && (c.Replace == v1alpha1.ReplaceOnFailure || c.Replace == v1alpha1.ReplaceOnChange) && p == v1alpha1.ContractPhaseFailed
}

// replaces tells whether another ComputeContract follows the one of a contract, which has
// failed.
func (d *Deployment) replaces(contract string) bool {
	c := d.contract(contract)
	// The guest of a ComputeContract that vanished may still be running, as an orphan.
	return renews(c, d.lastPhase(contract)) && d.last(contract).Message != messageVanished &&
		modeOf(d) == modeLive && modeLive.want(c) == wantRequested
}

// replaced tells whether it is time for that. The failure was recorded before, so that it was
// seen. Whoever declares it otherwise, perhaps for it can't succeed as it is, doesn't wait.
func (s step) replaced() bool {
	// After an exchange last is nil, because the recorded failure is that of the previous guest.
	if !s.known || s.paused || s.last == nil || !s.Deployment.replaces(s.name) {
		return false
	}
	c := s.Deployment.contract(s.name)
	return s.found == nil || s.due(s.found) || c.Replace == v1alpha1.ReplaceOnChange && !current(s.Deployment, c, s.found)
}

// due tells whether another may follow a ComputeContract that has failed. One that nobody has
// taken on counts from its creation.
func (s step) due(cc *v1alpha1.ComputeContract) bool {
	since := cc.Status.RequestedAt
	if since == nil {
		since = &cc.CreationTimestamp
	}
	return !s.Now.Before(since.Add(replaceAfter))
}

// ready tells whether the guest of a ComputeContract can take over: it has applied its user
// data, or is still at it after a time that no set-up takes. It may have ended by itself since.
func (s step) ready(cc *v1alpha1.ComputeContract) bool {
	if cc.Spec.Release || spoils(cc) != "" {
		return false
	}
	held := cc.Status.HeldAt
	if cc.Status.Phase != v1alpha1.ComputeHeld {
		return cc.Status.Phase == v1alpha1.ComputeReleased && held != nil
	}
	if meta.IsStatusConditionFalse(cc.Status.Conditions, v1alpha1.ConditionGuestReachable) {
		return false
	}
	c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionConfigured)
	return c == nil || c.Status == metav1.ConditionTrue || held != nil && !s.Now.Before(held.Add(replaceAfter))
}

// spoils tells why a guest that runs, or did, is of no use; "": it is.
func spoils(cc *v1alpha1.ComputeContract) string {
	c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionConfigured)
	if c == nil || c.Status != metav1.ConditionFalse || cc.Status.Phase != v1alpha1.ComputeHeld && cc.Status.HeldAt == nil {
		return "" // before it is held, a Secret that is missing may still come
	}
	return c.Reason + ": " + c.Message
}

// spoiled tells why the guest of a ComputeContract never takes over; "": it may.
func spoiled(cc *v1alpha1.ComputeContract) string {
	switch why := spoils(cc); {
	case why != "":
		return why
	case Finished(cc) && cc.Status.Message != "":
		return cc.Status.Message
	case Finished(cc):
		return "it is " + string(cc.Status.Phase)
	}
	return ""
}
