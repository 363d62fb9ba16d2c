package requester

import (
	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The backup controller transfers a contract's data, and reports in status.data. The requester waits
// for that controller before it requests a guest, before it delivers the user data, and before it
// publishes a release. Each change of status.data enqueues the contract.

// awaitsStorage reports whether the backup controller has yet to find the data for a new guest.
func awaitsStorage(c *v1alpha1.ComputeContract) bool {
	restored := condition(c.Status.Conditions, v1alpha1.ConditionRestored)
	return c.Spec.Data != nil && (restored == nil || restored.Reason != v1alpha1.ReasonRestoring)
}

// release closes the attempt at the user's request, unless the final backup delays the release.
func (d *decider) release() {
	waits := compute.AwaitsFinalBackup(d.Contract) && !d.hostConfirmedEnd()
	if waits && d.status.Receipt != nil {
		d.setProgress(v1alpha1.ReasonClosing, "waiting for the guest's final backup (`--skip-backup` gives it up)")
		if d.Receipt != nil {
			d.compareAddress() // The backup may require a new address.
		}
	}
	switch {
	case !waits || !d.hasTimeForFinalBackup():
		d.status.Phase = v1alpha1.ComputeReleasing
		d.close(v1alpha1.ReasonReleased, "released by its requester", v1alpha1.ComputeReleased)
	case d.status.Receipt == nil: // The backup of an adopted guest follows the first login.
		if d.Receipt != nil && d.ours(d.Receipt) {
			d.recordKeepPeriod(d.Receipt.Value)
		}
		d.awaitAdopted()
	}
}

// hasTimeForFinalBackup reports whether a release goes on waiting. Once the backup controller has begun, it applies its
// own timeout.
func (d *decider) hasTimeForFinalBackup() bool {
	c, since := d.Contract, d.Now
	if progress := condition(d.status.Conditions, v1alpha1.ConditionBidderFound); progress != nil {
		since = progress.LastTransitionTime.Time
	}
	limit := d.timeoutStart(since).Add(compute.FinalBackupTimeout)
	switch {
	case d.status.Receipt == nil && compute.ReleaseIsUrgent(c):
		return false
	case compute.MayBeFenced(c) || compute.RequiresFinalBackup(c):
		limit = d.Now.Add(compute.FinalBackupTimeout)
	case !d.Now.Before(limit):
		return false
	}
	d.requeueBy(limit)
	return true
}

// stopAwaitsBackup reports whether a request to stop the guest must not be published yet.
func (d *decider) stopAwaitsBackup() bool {
	if !compute.AwaitsStopBackup(d.Contract) {
		return false
	}
	limit := d.Now.Add(compute.FinalBackupTimeout)
	waiting := condition(d.status.Conditions, v1alpha1.ConditionPowerApplied)
	switch {
	case waiting == nil || waiting.Reason != v1alpha1.ReasonBackingUp: // The wait starts now, with a new condition.
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionPowerApplied)
	case compute.Data(d.Contract).Progress == nil:
		limit = d.timeoutStart(waiting.LastTransitionTime.Time).Add(compute.FinalBackupTimeout)
	}
	if !d.Now.Before(limit) {
		return false
	}
	d.requeueBy(limit)
	return true
}
