package lifecycle

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file finds the step of a contract. A step must change only together with other parts of the status, so that
// it causes no write of its own. It therefore ignores whether a transfer is running.

// progress is the step of a contract. The cause and the message are set if something delays that step.
type progress struct {
	step           v1alpha1.GuestStep
	cause, message string
}

func doing(step v1alpha1.GuestStep) progress { return progress{step: step} }

func delayed(step v1alpha1.GuestStep, cause, details string) progress {
	return progress{step, cause, fault.Explain(cause, details)}
}

// progress returns the zero value if the controllers are doing nothing for a contract.
func (o *Observed) progress(m mode, r result) progress {
	p := o.currentStep(m, r)
	unwritten := r.condition(v1alpha1.ConditionRecordsWritable, metav1.ConditionFalse)
	needsHost := []v1alpha1.GuestStep{v1alpha1.StepBidding, v1alpha1.StepStarting, v1alpha1.StepAborting, v1alpha1.StepChangingPower, v1alpha1.StepReleasing}
	if unwritten != nil && slices.Contains(needsHost, p.step) {
		return delayed(p.step, knownReason(unwritten, fault.RecordReasons), "the requester "+unwritten.Message)
	}
	return p
}

func (o *Observed) currentStep(m mode, r result) progress {
	cc, s := r.current, step{Observed: o, name: r.name}
	switch {
	case r.entry == nil || terminal(r.phase()):
		return progress{}
	case m.want(o.Deployment.contract(r.name)) != wantRequested || r.entry.Superseded || cc != nil && compute.Departing(cc) && r.move == nil:
		return releaseProgress(cc)
	case cc == nil:
		return doing(v1alpha1.StepBidding)
	case r.awaitsPower():
		return r.powerProgress()
	case compute.Role(cc) == v1alpha1.DataFenced && !r.overridesPower() && cc.Spec.Power() != o.Deployment.powerOf(o.Deployment.contract(r.name), cc):
		return delayed(v1alpha1.StepChangingPower, v1alpha1.ReasonFenced, "the power request applies to the guest that remains after the move")
	case r.move != nil && inEffect(r.replacementEntry):
		return s.moveProgress(r)
	case inEffect(r.replacementEntry):
		return s.successorProgress(r.replacement)
	case s.looksForBackup(r):
		return s.lookupProgress(cc)
	case r.replaced && r.replacementEntry != nil:
		return doing(v1alpha1.StepReleasing)
	case compute.Held(cc) && (compute.MayBeFenced(cc) || compute.Role(cc) == v1alpha1.DataFenced || compute.Data(cc).FinalBackup != ""):
		return backupProgress(v1alpha1.StepResuming, cc, "")
	}
	return cmp.Or(s.startProgress(cc), portsProgress(cc))
}

// successorProgress describes a guest that has not taken over yet. It may be nil.
func (s step) successorProgress(next *v1alpha1.ComputeContract) progress {
	p := cmp.Or(s.startProgress(next), doing(v1alpha1.StepSwitching))
	if p.cause == v1alpha1.ReasonNoBid && compute.NobodyCanBid(next) { // A first guest keeps waiting, because its host may be starting.
		p.cause = v1alpha1.ReasonNoHost
	}
	return p
}

// startProgress describes a guest, which may be nil, until it has its data, has applied its user data and passes its checks.
func (s step) startProgress(cc *v1alpha1.ComputeContract) progress {
	if cc == nil {
		return doing(v1alpha1.StepBidding)
	}
	p := startStep(cc)
	configured, unmet := compute.Reason(cc, v1alpha1.ConditionConfigured), s.unmetChecks(cc)
	switch failure := s.restoreFailure(cc); {
	case configured == v1alpha1.ReasonSecretMissing, configured == v1alpha1.ReasonDeliveryUnconfirmed:
		return delayed(cmp.Or(p, v1alpha1.StepConfiguring), configured, compute.Message(cc, v1alpha1.ConditionConfigured))
	case failure != nil && compute.AwaitsRestore(cc):
		return delayed(p, restoreCause(failure), failure.Message)
	case p == v1alpha1.StepBidding:
		return biddingProgress(cc)
	case p == "" && unmet != nil && !compute.StoppedOrStopping(cc):
		return delayed(v1alpha1.StepChecking, unmet.Reason, unmet.Message)
	}
	return doing(p)
}

// startStep returns the step of a guest before its checks, or "".
func startStep(cc *v1alpha1.ComputeContract) v1alpha1.GuestStep {
	switch applying := compute.Condition(cc, v1alpha1.ConditionConfigured, metav1.ConditionUnknown) != nil; {
	case !compute.Held(cc) && cc.Status.Winner == "":
		return v1alpha1.StepBidding
	case !compute.Held(cc) && cc.Status.Receipt == nil:
		return v1alpha1.StepStarting
	case compute.AwaitsRestore(cc) && cc.Spec.Prepare != "" && !compute.Data(cc).Prepared:
		return v1alpha1.StepPreparing
	case compute.AwaitsRestore(cc):
		return v1alpha1.StepRestoring
	case !compute.Held(cc) && cc.Spec.UserData == "":
		return v1alpha1.StepStarting
	case !compute.Held(cc), applying && cc.Spec.UserData != "" && !compute.Stopped(cc):
		return v1alpha1.StepConfiguring
	}
	return ""
}

func biddingProgress(cc *v1alpha1.ComputeContract) progress {
	found := compute.Condition(cc, v1alpha1.ConditionBidderFound, metav1.ConditionFalse)
	switch {
	case compute.FindsNoBid(cc):
		reasons := []string{v1alpha1.ReasonNoBid, v1alpha1.ReasonNobodyAsked, v1alpha1.ReasonNoAccount, v1alpha1.ReasonUnknownPolicy}
		return delayed(v1alpha1.StepBidding, knownReason(found, reasons), found.Message)
	case found == nil && cmp.Or(cc.Status.Phase, v1alpha1.ComputePending) == v1alpha1.ComputePending:
		return delayed(v1alpha1.StepBidding, model.ReasonNotObserved, cmp.Or(cc.Status.Message, messageUnclaimed))
	}
	return doing(v1alpha1.StepBidding)
}

// moveProgress describes a contract whose move has an entry in status.replacements.
func (s step) moveProgress(r result) progress {
	old, next := r.current, r.replacement
	switch r.move.state {
	case moveBackingUp, moveFencing, moveFinalBackup, moveReadingBack, moveEndingFirst:
		if s.needsRollback(old) { // A rollback does not depend on the old guest.
			return doing(v1alpha1.StepBackingUp)
		}
		if compute.Unreachable(old) && !compute.StoppedOrStopping(old) && !compute.StartedForBackup(old) {
			return delayed(v1alpha1.StepBackingUp, v1alpha1.ReasonBackupFailed, "the old guest does not answer SSH, so it cannot be backed up: run "+s.command("restart")+
				"; to give up the changes since the last backup, run "+s.command("stage", "--skip-backup")+", and request the contract again")
		}
		return backupProgress(v1alpha1.StepBackingUp, old, "the old guest cannot be backed up: ")
	case moveHalting:
		return progress{v1alpha1.StepBackingUp, v1alpha1.ReasonFenced, r.move.message}
	case moveOldGuestEnding:
		return releaseProgress(old)
	case moveSavingFailed:
		return backupProgress(v1alpha1.StepBackingUp, next, "the failed guest cannot be backed up: ")
	case moveAwaitingEnd:
		return progress{v1alpha1.StepAborting, v1alpha1.ReasonAborting, r.move.message}
	case moveSuperseded, moveSavingNewGuest, moveAborting, moveResuming:
		return doing(v1alpha1.StepAborting)
	}
	if !r.move.proceeds {
		return progress{}
	}
	return s.successorProgress(next)
}

// harmlessBackupFailures do not keep the next backup from succeeding.
var harmlessBackupFailures = []string{v1alpha1.ReasonOverdue, v1alpha1.ReasonLinkOutsidePaths}

// backupProgress describes a step that waits for the backup controller. The prefix introduces a failure.
func backupProgress(step v1alpha1.GuestStep, cc *v1alpha1.ComputeContract, prefix string) progress {
	failure := compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionBackedUp)
	switch {
	case compute.StartedForBackup(cc) && compute.Data(cc).FinalBackup == "":
		return doing(v1alpha1.StepStartingForBackup)
	case failure == nil || slices.Contains(harmlessBackupFailures, failure.Reason) || compute.Stopped(cc) && !compute.Departing(cc):
		return doing(step)
	}
	return delayed(step, v1alpha1.ReasonBackupFailed, prefix+failure.Reason+": "+failure.Message)
}

// releaseProgress describes a guest that is no longer wanted. It may be nil.
func releaseProgress(cc *v1alpha1.ComputeContract) progress {
	switch {
	case cc == nil:
	case compute.AwaitsFinalBackup(cc):
		return backupProgress(v1alpha1.StepBackingUp, cc, "")
	case cc.Spec.Release && cc.Status.Phase != v1alpha1.ComputeReleasing:
		return delayed(v1alpha1.StepReleasing, model.ReasonNotObserved, messageUnreleased)
	}
	return doing(v1alpha1.StepReleasing)
}

// awaitsPower reports whether a guest that has started has a power request that its host has not applied.
func (r result) awaitsPower() bool {
	return r.power != nil && r.power.Status != metav1.ConditionTrue && compute.Held(r.current) && !r.overridesPower()
}

// overridesPower reports whether a move gives the contract's guest another power state than the spec does. See halts and runsUntilItWorks.
func (r result) overridesPower() bool {
	halted := compute.Role(r.current) == v1alpha1.DataFenced && compute.Data(r.current).FinalBackupFailed
	return halted || r.data.Previous != nil && r.data.Previous.Stopped && promotedFailure(r.current) == ""
}

func (r result) powerProgress() progress {
	switch cc := r.current; {
	case r.power == unreportedPower:
		return delayed(v1alpha1.StepChangingPower, model.ReasonNotObserved, r.power.Message)
	case r.power.Reason == v1alpha1.ReasonPowerUnsupported, r.power.Reason == v1alpha1.ReasonSuspended:
		return delayed(v1alpha1.StepChangingPower, r.power.Reason, r.power.Message)
	case cc.Spec.PowerState == v1alpha1.PowerStopped:
		return backupProgress(v1alpha1.StepChangingPower, cc, "the guest is backed up before it stops unless you pass --skip-backup, and reports ")
	}
	return doing(v1alpha1.StepChangingPower)
}

// portsProgress describes a guest that continues after its programs were ended, until it listens on its earlier ports.
func portsProgress(cc *v1alpha1.ComputeContract) progress {
	switch reason := compute.Reason(cc, v1alpha1.ConditionPortsReturned); {
	case compute.Data(cc).ResumedAt == nil || len(compute.ExpectedPorts(cc)) == 0 || compute.StoppedOrStopping(cc):
	case reason == v1alpha1.ReasonPortsMissing:
		return delayed(v1alpha1.StepComparingPorts, reason, compute.Message(cc, v1alpha1.ConditionPortsReturned))
	case reason == "":
		return doing(v1alpha1.StepComparingPorts)
	}
	return progress{}
}

// looksForBackup reports whether data.from has a new value, whose backup the backup controller has not found yet.
func (s step) looksForBackup(r result) bool {
	data, cc := s.Deployment.agreedData(s.name), r.current
	if data == nil || data.From == "" || cc == nil || !compute.Held(cc) || s.needsRollback(cc) {
		return false
	}
	return data.RestoreKey() != r.data.AppliedFrom && !slices.Contains(compute.Data(cc).AppliedFrom, data.RestoreKey())
}

func (s step) lookupProgress(cc *v1alpha1.ComputeContract) progress {
	failure := s.restoreFailure(cc)
	if reason := compute.Reason(cc, v1alpha1.ConditionBackedUp); reason == v1alpha1.ReasonStorageUnavailable || reason == v1alpha1.ReasonWrongPassword {
		failure = cmp.Or(failure, compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionBackedUp))
	}
	if failure == nil {
		return doing(v1alpha1.StepFindingBackup)
	}
	return delayed(v1alpha1.StepFindingBackup, restoreCause(failure), failure.Message)
}

// restoreFailure returns the failure that the condition Restored reports, unless it is about an earlier value of data.from.
func (s step) restoreFailure(cc *v1alpha1.ComputeContract) *metav1.Condition {
	failure := compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionRestored)
	switch data, missing := s.Deployment.agreedData(s.name), compute.Data(cc).MissingFrom; {
	case failure == nil || data == nil:
	case data.From == "" && compute.Held(cc) && !compute.AwaitsRestore(cc):
		return nil
	case data.From != "" && failure.Reason == v1alpha1.ReasonBackupNotFound && missing != "" && missing != data.From:
		return nil
	}
	return failure
}

func restoreCause(failure *metav1.Condition) string {
	return knownReason(failure, []string{v1alpha1.ReasonRestoreFailed, v1alpha1.ReasonStorageUnavailable, v1alpha1.ReasonSecretMissing})
}

// knownReason returns the reason of a condition if the list has it, and otherwise the list's first one.
func knownReason(c *metav1.Condition, reasons []string) string {
	if slices.Contains(reasons, c.Reason) {
		return c.Reason
	}
	return reasons[0]
}
