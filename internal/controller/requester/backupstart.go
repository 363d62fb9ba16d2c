package requester

import (
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A guest that is off, and whose last write has no backup, is started once for the backup of a stop, a move or a
// release. The award then differs from the spec. The gateway and the connections never lead to such a guest.

// withBackupStart updates attempt.backupStart, and returns the power request to publish instead of the spec's.
func (d *decider) withBackupStart(want v1alpha1.AwardPower) v1alpha1.AwardPower {
	c := d.Contract
	if request := compute.DueBackupStart(c); request != "" {
		d.a.BackupStart = &v1alpha1.BackupStart{At: *d.now(), Request: request}
		return d.runForBackup()
	}
	released, stopped := compute.ReleaseRequested(c), c.Spec.PowerState == v1alpha1.PowerStopped
	switch {
	case d.a.BackupStart == nil:
		return want
	case !released && !stopped && compute.Role(c) != v1alpha1.DataFenced: // The stop was canceled, or the move has ended.
		d.a.BackupStart = nil
		return want
	case !compute.StartedForBackup(c), !d.Now.Before(d.backupStartEnd()):
	case released || !stopped || compute.AwaitsStopBackup(c), compute.Role(c) == v1alpha1.DataFenced && compute.Data(c).FinalBackup == "":
		return d.runForBackup()
	}
	want = c.Spec.Power()
	want.PowerState = v1alpha1.PowerStopped
	return want
}

// awaitedPower returns the request to which the condition PowerApplied refers.
func (d *decider) awaitedPower() v1alpha1.AwardPower {
	if d.a.BackupStart != nil {
		return powerOf(d.a)
	}
	return d.Contract.Spec.Power()
}

// runForBackup returns a request that starts the guest, whether it has powered itself off or was stopped.
func (d *decider) runForBackup() v1alpha1.AwardPower {
	d.requeueBy(d.backupStartEnd())
	return v1alpha1.AwardPower{RestartToken: fmt.Sprint("backup-", d.a.BackupStart.At.Unix()), OnPowerOff: v1alpha1.PowerOffStop}
}

func (d *decider) backupStartEnd() time.Time {
	return d.timeoutStart(d.a.BackupStart.At.Time).Add(compute.FinalBackupTimeout)
}

// recordStopOutcome keeps attempt.stopOutcome in step with the power request that is about to be published. One
// status write changes both, so the outcome of a stop never outlasts the next start.
func (d *decider) recordStopOutcome(want v1alpha1.AwardPower) {
	c, data := d.Contract, compute.Data(d.Contract)
	switch {
	case want.PowerState != v1alpha1.PowerStopped || !compute.DeclaresData(c):
		d.a.StopOutcome = ""
	case d.a.StopOutcome == v1alpha1.StopBackedUp:
	case data.StopGeneration == c.Generation && data.StopBackup != nil && powerOf(d.a).PowerState == "":
		d.a.StopOutcome = v1alpha1.StopBackedUp
	case compute.SkipsStopBackup(c):
		d.a.StopOutcome = ""
	case powerOf(d.a).PowerState == "":
		d.a.StopOutcome = v1alpha1.StopNotBackedUp
	}
}
