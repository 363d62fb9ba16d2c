package requester

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// messageStopped is the public message of a contract whose guest is not running.
const messageStopped = "the guest is not running, and its disk is kept"

func powerOf(a *v1alpha1.ContractAttempt) v1alpha1.AwardPower {
	return ptr.Deref(a.Power, v1alpha1.AwardPower{})
}

// syncPower copies the power request from the spec to the attempt. The award is later derived from
// the attempt. This method also updates the status with the bidder's answer.
func (d *decider) syncPower() {
	if d.a == nil || d.a.ClosedAt != nil || d.status.Phase.Finished() {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionPowerApplied)
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionGuestStopped)
		return
	}
	d.requestPower()
	var receipt *socialweb.MarketReceipt
	if d.Receipt != nil && d.ours(d.Receipt) && d.Receipt.Value.State == market.ReceiptHeld {
		receipt = d.Receipt.Value
		d.reportStop(receipt)
	}
	d.reportPowerApplied(receipt)
	if expectedDown(d.status) {
		// The guest is down on purpose. Forget any earlier probe failure, so that the downtime does
		// not count toward spec.replaceUnreachableAfterSeconds.
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionGuestReachable)
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionGuestBooted)
	}
}

// requestPower sets the attempt's power request. If the guest has not been configured yet, a stop
// request is deferred, because only a running guest can be configured. The stop request then waits
// until the user data has finished or the guest is unreachable.
func (d *decider) requestPower() {
	want := d.Contract.Spec.Power()
	configuring := d.status.Phase == v1alpha1.ComputeRequesting || d.a.StopDeferred && !userDataFinished(d.status)
	d.a.StopDeferred = want.PowerState == v1alpha1.PowerStopped && powerOf(d.a).PowerState == "" &&
		configuring && !compute.Adopted(d.Contract) && !d.guestUnreachable() && !guestStopped(d.status)
	switch {
	case d.a.StopDeferred:
		want.PowerState = ""
	case d.stopAwaitsBackup(): // A restart would start the programs that the backup ends.
		want.PowerState, want.RestartToken = "", powerOf(d.a).RestartToken
	}
	want = d.withBackupStart(want)
	d.recordStopOutcome(want)
	if d.a.Power = nil; want != (v1alpha1.AwardPower{}) {
		d.a.Power = &want
	}
}

func userDataFinished(s *v1alpha1.ComputeContractStatus) bool {
	c := condition(s.Conditions, v1alpha1.ConditionConfigured)
	return c != nil && c.Status != metav1.ConditionUnknown && c.Reason != v1alpha1.ReasonSecretMissing
}

// reportStop sets or removes the GuestStopped condition.
func (d *decider) reportStop(receipt *socialweb.MarketReceipt) {
	if receipt.Stop == nil {
		wasStopped := meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionGuestStopped)
		if wasStopped && d.status.Phase == v1alpha1.ComputeHeld {
			d.status.Message = ""
		}
		if wasStopped && d.a.StopOutcome == v1alpha1.StopBackedUp { // A restored store can have missed a start.
			d.a.StopOutcome = v1alpha1.StopNotBackedUp
		}
		return
	}
	reason, message := v1alpha1.ReasonSuspended, "the host has suspended the guest"+reasonOf(receipt.Stop.Reason)+"; ask the host to resume it"
	ranForBackup := d.a.BackupStart != nil && d.Contract.Spec.PowerState != v1alpha1.PowerStopped
	switch cause := receipt.Stop.Cause; {
	case cause == market.StoppedByGuest, cause == market.StoppedByRequester && ranForBackup:
		reason, message = v1alpha1.ReasonPoweredOff, "the guest has powered itself off; the command `kubectl infra start` starts it"
	case cause == market.StoppedByRequester:
		reason, message = v1alpha1.ReasonStopped, "the guest is stopped; the command `kubectl infra start` starts it"
	}
	d.setCondition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue, reason, message)
	if d.status.Phase == v1alpha1.ComputeHeld {
		d.status.Message = messageStopped
	}
}

// reportPowerApplied sets the PowerApplied condition. The argument is nil if there is no receipt in
// the state "held".
func (d *decider) reportPowerApplied(receipt *socialweb.MarketReceipt) {
	want, last := d.awaitedPower(), condition(d.status.Conditions, v1alpha1.ConditionPowerApplied)
	required := compute.RequiredPower(d.Contract) != (v1alpha1.AwardPower{})
	if last == nil && !required && !showsOtherPower(receipt, want) {
		return
	}
	unchanged := last != nil && last.ObservedGeneration == d.Contract.Generation && last.Reason != v1alpha1.ReasonBackingUp
	set := func(status metav1.ConditionStatus, reason, message string) {
		d.setCondition(v1alpha1.ConditionPowerApplied, status, reason, message)
	}
	applied := receipt != nil && market.ReadPower(receipt.Power) == want
	switch stop := condition(d.status.Conditions, v1alpha1.ConditionGuestStopped); {
	case d.a.BackupStart != nil && want.PowerState == "":
		set(metav1.ConditionFalse, v1alpha1.ReasonBackingUp, compute.MessageBackupStart)
	case want.PowerState != powerOf(d.a).PowerState && !d.a.StopDeferred:
		set(metav1.ConditionFalse, v1alpha1.ReasonBackingUp, "the guest is stopped after its backup (`--skip-backup` gives it up)")
	case receipt == nil && unchanged && d.status.Receipt != nil: // Keep the condition during an outage of the bidder's PDS.
	case stop != nil && stop.Reason == v1alpha1.ReasonSuspended && want.PowerState == "":
		set(metav1.ConditionFalse, v1alpha1.ReasonSuspended, stop.Message)
	case applied && stoppedUncleanly(receipt):
		set(metav1.ConditionTrue, v1alpha1.ReasonPowerApplied, "the guest may have lost its most recent writes; the host reports"+reasonOf(receipt.Stop.Reason))
	case applied:
		set(metav1.ConditionTrue, v1alpha1.ReasonPowerApplied, "")
	case !ptr.Deref(d.PowerSupported, last == nil || last.Reason != v1alpha1.ReasonPowerUnsupported):
		set(metav1.ConditionFalse, v1alpha1.ReasonPowerUnsupported,
			"the bidder ignores powerState, restartToken and onPowerOff, so a power-off deletes the disk; ask the host to upgrade")
	case d.a.StopDeferred:
		set(metav1.ConditionFalse, v1alpha1.ReasonUserDataRuns, "the guest is stopped after its user data finishes")
	default:
		set(metav1.ConditionFalse, v1alpha1.ReasonPowerPending, "waiting for the bidder to apply the power request")
		if d.PowerSupported == nil && d.status.Receipt != nil {
			d.requeueBy(d.Now.Add(pollInterval(&condition(d.status.Conditions, v1alpha1.ConditionPowerApplied).LastTransitionTime, d.Now) + outageWait))
		}
	}
}

// showsOtherPower reports whether the bidder has applied a power request that differs from the wanted one.
func showsOtherPower(receipt *socialweb.MarketReceipt, want v1alpha1.AwardPower) bool {
	return receipt != nil && receipt.Power != nil && market.ReadPower(receipt.Power) != want
}

// stoppedUncleanly reports whether the host has stopped the guest on request, but reports a difficulty.
func stoppedUncleanly(receipt *socialweb.MarketReceipt) bool {
	return receipt.Stop != nil && receipt.Stop.Cause == market.StoppedByRequester && reasonOf(receipt.Stop.Reason) != ""
}

func guestStopped(s *v1alpha1.ComputeContractStatus) bool {
	return meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionGuestStopped)
}

// adoptedAndStopped reports whether the contract adopts a stopped guest. Such an adoption must
// complete without a login.
func adoptedAndStopped(c *v1alpha1.ComputeContract, s *v1alpha1.ComputeContractStatus) bool {
	return compute.Adopted(c) && guestStopped(s)
}

// expectedDown reports whether the guest is stopped or is changing its power state. Such a guest is
// not probed.
func expectedDown(s *v1alpha1.ComputeContractStatus) bool {
	c := condition(s.Conditions, v1alpha1.ConditionPowerApplied)
	return guestStopped(s) || c != nil && c.Reason == v1alpha1.ReasonPowerPending
}

// observePowerSupport reads the winner's offering record to find out whether the winner supports
// power requests. It skips the read if the contract has no power request, or if the receipt already
// proves that they are supported.
func (r *contractReconciler) observePowerSupport(ctx context.Context, c *v1alpha1.ComputeContract, s *Observed) {
	if s.Receipt != nil && s.Receipt.Value.Power != nil {
		s.PowerSupported = new(true)
	}
	if s.PowerSupported != nil || compute.RequiredPower(c) == (v1alpha1.AwardPower{}) {
		return
	}
	record, err := r.Remote.Read(ctx, c.Status.Winner, atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"})
	if err != nil || record == nil {
		return
	}
	if offering, err := market.Decode[socialweb.MarketOffering](lexicons.MarketOffering, record); err == nil {
		s.PowerSupported = new(slices.Contains(offering.Features, market.FeaturePower))
	}
}

// onlyPowerDiffers reports whether the power request is the only difference between a published
// award and the wanted award. Such a difference is normal after a new power request. It does not
// suggest that the repository was rolled back.
func onlyPowerDiffers(current *atproto.Record, c *v1alpha1.ComputeContract) bool {
	was, err := market.Decode[socialweb.MarketAward](lexicons.MarketAward, current)
	if err != nil {
		return false
	}
	want := awardOf(c)
	want.Power = was.Power
	_, cid, err := market.Encode(want)
	return err == nil && cid == current.CID
}
