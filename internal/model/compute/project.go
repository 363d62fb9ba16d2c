package compute

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ProjectConditions are the conditions that ApplyProjectReport sets.
var ProjectConditions = []string{fault.ConditionProjectUpdated, fault.ConditionImagesCurrent, fault.ConditionRestartRequired}

// ApplyProjectReport updates the ProjectConditions, and reports whether one has changed. The zero Report removes them.
func ApplyProjectReport(c *v1alpha1.ComputeContract, r *projectreport.Report) (changed bool) {
	for _, condition := range []metav1.Condition{updateCondition(r), imagesCondition(r), restartCondition(r)} {
		if condition.Reason == "" {
			changed = meta.RemoveStatusCondition(&c.Status.Conditions, condition.Type) || changed
		} else {
			changed = meta.SetStatusCondition(&c.Status.Conditions, condition) || changed
		}
	}
	return changed
}

func updateCondition(r *projectreport.Report) metav1.Condition {
	c := metav1.Condition{Type: fault.ConditionProjectUpdated, Status: metav1.ConditionFalse}
	switch r.Update {
	case "":
	case projectreport.RollingBack:
		c.Reason, c.Message = fault.ReasonUpdateRolledBack, "the rollback of an update has begun, because "+r.Failure.String()
	case projectreport.RolledBack:
		c.Reason, c.Message = fault.ReasonUpdateRolledBack, "an update was rolled back, because "+r.Failure.String()
	case projectreport.RollbackFailed:
		c.Reason, c.Message = fault.ReasonRollbackFailed, "the earlier revision does not work either, after an update in which "+r.Failure.String()
	case projectreport.Failed:
		c.Reason, c.Message = fault.ReasonUpdateFailed, "there was no revision to return to, after an update in which "+r.Failure.String()
	default:
		c.Status, c.Reason, c.Message = metav1.ConditionUnknown, fault.ReasonUpdateUnconfirmed, "the last update has neither passed its watch nor been rolled back"
	}
	if v1alpha1.IsBackupID(r.Backup) {
		c.Message += fmt.Sprintf("; the backup from before the update is %.8s", r.Backup)
	}
	return c
}

func imagesCondition(r *projectreport.Report) metav1.Condition {
	c := metav1.Condition{Type: fault.ConditionImagesCurrent, Status: metav1.ConditionFalse}
	switch {
	case r.PullFailed:
		c.Status, c.Reason, c.Message = metav1.ConditionUnknown, fault.ReasonPullFailed, "the last pull has failed, so the project may lack updates"
	case len(r.Newer) > 0:
		c.Reason, c.Message = fault.ReasonNewerImages, "there are newer images for "+projectreport.Names(r.Newer...)
	case len(r.Skipped) > 0:
		c.Reason, c.Message = fault.ReasonImagesSkipped, "the newer images of "+projectreport.Names(r.Skipped...)+" were rolled back, so a pull skips them"
	}
	return c
}

func restartCondition(r *projectreport.Report) metav1.Condition {
	c := metav1.Condition{Type: fault.ConditionRestartRequired, Status: metav1.ConditionTrue}
	if r.RestartRequired {
		c.Reason, c.Message = c.Type, "an update of the guest's system, which may be a security update, takes effect only after a restart"
	}
	return c
}
