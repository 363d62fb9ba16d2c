package lifecycle

import (
	"cmp"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file computes status.losses. An entry outlives its ComputeContract, so that a healthy
// replacement cannot hide what was lost.

// losses returns the losses that the contract's ComputeContracts show now. It must run before the
// entries are exchanged.
func (s step) losses() (losses []v1alpha1.GuestLoss) {
	if s.entry != nil && s.matches(s.entry, s.current) {
		losses = s.appendLoss(losses, s.current, s.currentLossReason())
	}
	if s.replacementEntry != nil && s.matches(s.replacementEntry, s.replacement) && lacksFinalBackup(s.replacement) {
		losses = s.appendLoss(losses, s.replacement, v1alpha1.ReasonFinalBackupFailed)
	}
	return losses
}

// currentLossReason returns why the contract's current guest counts as lost, or "" if it does not.
func (s step) currentLossReason() string {
	switch cc := s.current; {
	case compute.LastWriteOf(cc) == compute.WriteBackedUp:
		return ""
	case cc.Status.Attempt != nil && cc.Status.Attempt.ClosedReason == v1alpha1.ReasonHostEnded:
		return v1alpha1.ReasonHostEnded
	case lacksFinalBackup(cc):
		return v1alpha1.ReasonFinalBackupFailed
	case !compute.DeclaresData(cc) && s.replacesUnreachable(): // A guest with data can still return for its final backup.
		return v1alpha1.ReasonGuestUnreachable
	}
	return ""
}

// lacksFinalBackup reports whether a departing guest has writes that its owner wants, but that no
// backup contains. A rollback discards the writes on purpose.
func lacksFinalBackup(cc *v1alpha1.ComputeContract) bool {
	rolledBack := cc.Spec.Release && compute.Role(cc) == v1alpha1.DataFenced && compute.Data(cc).PendingFrom != ""
	return finalBackupFailure(cc) != "" && !rolledBack
}

// forgoesFinalBackup reports whether the user has skipped a guest's final backup, or had stopped the guest without a
// backup that is known to have failed.
func forgoesFinalBackup(cc *v1alpha1.ComputeContract) bool {
	stopped := cc.Spec.PowerState == v1alpha1.PowerStopped && (!compute.DeclaresData(cc) || compute.StoppedUnchecked(cc))
	return stopped || model.Enabled(cc.Annotations[v1alpha1.AnnotationSkipFinalBackup])
}

// appendAbortedWrites names the final backup of a guest whose move an edit has aborted. The guest may have served for a moment.
func (s step) appendAbortedWrites(losses []v1alpha1.GuestLoss, cc *v1alpha1.ComputeContract) []v1alpha1.GuestLoss {
	if compute.LastWriteOf(cc) != compute.WriteBackedUp || cc.Status.Attempt == nil {
		return losses // The guest has ended, which is a loss of its own.
	}
	at := metav1.NewTime(s.Now).Rfc3339Copy()
	backup := cmp.Or(compute.Data(cc).FinalBackup, compute.StopBackup(cc))
	kept := cmp.Or(compute.LastBackup(cc), at.Time).AddDate(0, 0, cc.Spec.Data.Days())
	return append(losses, v1alpha1.GuestLoss{
		Contract: s.name, Award: printable.Prefix(recovery.KeyOf(cc.Status.Attempt), maxAward), Reason: v1alpha1.ReasonMoveAborted, Backup: backup,
		Since: ptr.Deref(cc.Status.HeldAt, cc.CreationTimestamp), At: at, KeptUntil: new(metav1.NewTime(kept)),
	})
}

// appendLoss adds the loss of a guest, unless there is no reason or the guest never ran.
func (s step) appendLoss(losses []v1alpha1.GuestLoss, cc *v1alpha1.ComputeContract, reason string) []v1alpha1.GuestLoss {
	attempt := cc.Status.Attempt
	if reason == "" || attempt == nil || !compute.MayHaveRun(cc) {
		return losses
	}
	if cc.Status.HeldAt == nil && compute.AwaitsRestore(cc) {
		return losses
	}
	if s.mode == modeDeleting && forgoesFinalBackup(cc) {
		return losses
	}
	loss := v1alpha1.GuestLoss{
		Contract: s.name, Award: printable.Prefix(recovery.KeyOf(attempt), maxAward), Reason: reason, KeptUntil: cc.Status.KeptUntil,
		Since: ptr.Deref(cc.Status.HeldAt, cc.CreationTimestamp), At: ptr.Deref(attempt.ClosedAt, metav1.NewTime(s.Now).Rfc3339Copy()),
	}
	if last := compute.LastIntactBackup(cc); !last.IsZero() {
		loss.Since = metav1.NewTime(last)
	}
	stored := s.Deployment.Status.Losses
	if i := slices.IndexFunc(stored, func(l v1alpha1.GuestLoss) bool { return l.Award == loss.Award }); i >= 0 {
		loss.At = stored[i].At
		if stored[i].Backup == "" {
			loss.Reason = stored[i].Reason
		}
	}
	if attempt.ClosedReason == "" { // The requester has not set status.keptUntil.
		loss.KeptUntil = compute.PromisedKeptUntil(cc, loss.At.Time)
	}
	return append(losses, loss)
}

// nextLosses returns status.losses, oldest first. An entry ends when it expires, or when a contract
// of the deployment has undeleted its disk.
func (o *Observed) nextLosses(results []result) []v1alpha1.GuestLoss {
	byAward := map[string]v1alpha1.GuestLoss{}
	for _, loss := range o.Deployment.Status.Losses {
		byAward[loss.Award] = loss
	}
	for _, r := range results {
		for _, loss := range r.losses {
			byAward[loss.Award] = loss
		}
	}
	maps.DeleteFunc(byAward, func(award string, loss v1alpha1.GuestLoss) bool {
		undeleted := slices.ContainsFunc(results, func(r result) bool { return recovery.HasDiskOf(r.current, award) })
		return undeleted || !validName(loss.Contract) || model.LossExpired(&loss, o.Now)
	})
	losses := slices.SortedFunc(maps.Values(byAward), func(a, b v1alpha1.GuestLoss) int {
		return cmp.Or(a.At.Compare(b.At.Time), cmp.Compare(a.Award, b.Award))
	})
	return losses[max(0, len(losses)-maxRequests):]
}
