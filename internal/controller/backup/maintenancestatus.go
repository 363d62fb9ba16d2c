package backup

import (
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maintenanceFailure returns the condition of a failing check or prune, or nil.
func maintenanceFailure(c *v1alpha1.ComputeContract) *metav1.Condition {
	return compute.Condition(c, fault.ConditionBackupsMaintained, metav1.ConditionFalse)
}

// maintenanceOverdue reports whether the check or the prune has failed for long enough to be a problem.
func maintenanceOverdue(c *v1alpha1.ComputeContract, now time.Time) bool {
	failure := maintenanceFailure(c)
	return failure != nil && now.Sub(failure.LastTransitionTime.Time) >= fault.MaintenancePatience
}

// readRefused reports whether the storage has refused a pack in the last check or rehearsal.
func readRefused(c *v1alpha1.ComputeContract) bool {
	return compute.Reason(c, fault.ConditionBackupsMaintained) == fault.ReasonBackupUnreadable
}

// reportMaintenance updates BackupsMaintained with the result of a check and a prune. BackedUp reports damage.
func (p *pass) reportMaintenance(err error) {
	switch {
	case errors.Is(err, repository.ErrRefused):
		p.failMaintenance(fault.ReasonBackupUnreadable, "read", err)
	case err == nil || errors.Is(err, repository.ErrDamaged):
		meta.RemoveStatusCondition(&p.c.Status.Conditions, fault.ConditionBackupsMaintained)
	case isFailure(err):
		p.failMaintenance(fault.ReasonMaintenanceFailed, "check or prune", err)
	}
}

func (p *pass) failMaintenance(reason, action string, err error) {
	why := problemf(reason, "cannot %s the backups of %s: %v", action, contractName(p.c), err)
	p.set(fault.ConditionBackupsMaintained, metav1.ConditionFalse, why.reason, why.message)
	p.memory.maintenanceOwed = true
}

// backupsUnreadable reports whether BackedUp must not be True. A new backup is no remedy, because it uses the old packs.
func backupsUnreadable(c *v1alpha1.ComputeContract, now time.Time) bool {
	return readRefused(c) && maintenanceOverdue(c, now)
}

// reportUnreadable makes BackedUp False if the storage keeps refusing a pack.
func (p *pass) reportUnreadable() {
	if backupsUnreadable(p.c, p.Clock.Now()) && meta.IsStatusConditionTrue(p.c.Status.Conditions, v1alpha1.ConditionBackedUp) {
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, fault.ReasonBackupUnreadable, maintenanceFailure(p.c).Message)
	}
}
