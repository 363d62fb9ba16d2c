package lifecycle

import (
	"cmp"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The power request is copied to an existing ComputeContract, and the fingerprint of the spec
// excludes it. A new power request therefore never makes a guest outdated, and never triggers a
// replacement.

// powerOf returns the power request of a contract for one of its ComputeContracts. If the contract of an Infra
// names no onPowerOff, a guest that has had Stop keeps it. Only a guest without the annotation can default to Release.
func (d *Deployment) powerOf(c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) v1alpha1.AwardPower {
	power := c.Power()
	if d.stopsByDefault(c) && (cc.Spec.OnPowerOff == v1alpha1.PowerOffStop || metav1.HasAnnotation(cc.ObjectMeta, model.AnnotationStopByDefault)) {
		power.OnPowerOff = v1alpha1.PowerOffStop
	}
	return power
}

// firstPower returns the power request of a contract for a new ComputeContract.
func (d *Deployment) firstPower(c *v1alpha1.Contract) v1alpha1.AwardPower {
	power := c.Power()
	if d.stopsByDefault(c) {
		power.OnPowerOff = v1alpha1.PowerOffStop
	}
	return power
}

// stopsByDefault reports whether only the default makes a power-off stop a new guest of the contract.
func (d *Deployment) stopsByDefault(c *v1alpha1.Contract) bool {
	return d.Kind == KindInfra && c.OnPowerOff == "" && c.Data == nil
}

// syncStopByDefault keeps model.AnnotationStopByDefault current on the ComputeContracts that have it.
func (s step) syncStopByDefault(r *result) {
	if !s.keepsGuest(r) {
		return
	}
	value := strconv.FormatBool(s.Deployment.stopsByDefault(s.Deployment.contract(s.name)))
	if cc := r.current; editable(cc) && cmp.Or(cc.Annotations[model.AnnotationStopByDefault], value) != value {
		r.edit(cc).Annotations[model.AnnotationStopByDefault] = value
	}
}

// syncPower adds the actions that copy the contract's power request to its ComputeContracts.
func (s step) syncPower(r *result) {
	c := s.Deployment.contract(s.name)
	if s.want != wantRequested {
		return
	}
	for _, cc := range []*v1alpha1.ComputeContract{r.current, r.replacement} {
		if !editable(cc) {
			continue
		}
		want := s.Deployment.powerOf(c, cc)
		switch {
		case cc == r.current && s.halts(cc):
			want.PowerState = v1alpha1.PowerStopped
		case s.committed() && compute.Role(cc) == v1alpha1.DataFenced && (compute.Claimed(s.replacement) || compute.Data(cc).FenceID == compute.FenceOfStop):
			continue // A restart would end the fence, and the guest would serve outdated data.
		case cc == r.replacement && compute.Role(cc) == v1alpha1.DataFenced && !inEffect(r.replacementEntry):
			continue // The same applies while the old guest is released.
		case s.runsUntilItWorks(r, cc):
			want.PowerState = ""
		}
		if cc.Spec.Power() != want {
			r.acts = append(r.acts, Action{Do: SetPower, Contract: s.name, Name: cc.Name, UID: cc.UID, Power: want, Confirm: true})
		}
	}
	if editable(r.current) && !s.committed() && !compute.AwaitsRestore(r.current) {
		r.power = s.Deployment.powerCondition(c, r.current)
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
func (d *Deployment) powerCondition(c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) *metav1.Condition {
	reported := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionPowerApplied)
	current := cc.Spec.Power() == d.powerOf(c, cc)
	switch {
	case current && reported == nil && c.Power() == (v1alpha1.AwardPower{}):
		return nil
	case current && reported != nil && reported.ObservedGeneration == cc.Generation:
		return reported
	}
	return unreportedPower
}

// unreportedPower is the state of a power request that the requester has not answered.
var unreportedPower = &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonPowerPending, Message: "no requester has seen the power request yet"}

// setPowerApplied sets the deployment's PowerApplied condition, or removes it if no contract uses power requests.
func setPowerApplied(out *[]metav1.Condition, set func(kind string, is bool, reason, message string), results []result) {
	pending := func(r result) bool { return r.power != nil && r.power.Status != metav1.ConditionTrue }
	switch first := slices.IndexFunc(results, pending); {
	case first >= 0:
		reason := knownReason(results[first].power, fault.PowerReasons) // Another fulfiller may use any reason.
		set(v1alpha1.ConditionPowerApplied, false, reason, joinNames(explained(results, pending, func(r result) string { return r.power.Message })))
	case slices.ContainsFunc(results, func(r result) bool { return r.power != nil }):
		set(v1alpha1.ConditionPowerApplied, true, v1alpha1.ReasonPowerApplied, "")
	default:
		meta.RemoveStatusCondition(out, v1alpha1.ConditionPowerApplied)
	}
}

// stopReason returns status.guests[].stopReason.
func (r result) stopReason() string {
	if c := r.condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue); c != nil && slices.Contains(fault.PowerReasons, c.Reason) {
		return c.Reason
	}
	return ""
}
