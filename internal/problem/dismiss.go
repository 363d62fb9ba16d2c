package problem

import (
	"cmp"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// IsLoss reports whether the problem is a loss, which no repair ends.
func (p *Problem) IsLoss() bool { return p.LostAward != "" || p.Reason == ReasonDataShrank }

// Dismissible reports whether the user can end the problem by accepting it.
func (p *Problem) Dismissible() bool { return p.IsLoss() || p.missingPorts != nil }

// MissingPorts returns the ComputeContract whose ports have not returned, or nil for any other problem.
func (p *Problem) MissingPorts() *v1alpha1.ComputeContract { return p.missingPorts }

// isDismissed reports whether the user has dismissed the loss that an award or a backup identifies.
func isDismissed(d *view.Deployment, id string) bool {
	return slices.Contains(strings.Split(d.Meta.Annotations[v1alpha1.AnnotationDismissedLosses], ","), id)
}

// Dismissal returns the value of AnnotationDismissedLosses that also dismisses this problem of the deployment.
func (p *Problem) Dismissal(d *view.Deployment) string {
	dismissed := []string{cmp.Or(p.LostAward, p.FullBackup)}
	for _, loss := range d.Status.Losses { // The entries of expired losses and backups are dropped.
		if isDismissed(d, loss.Award) {
			dismissed = append(dismissed, loss.Award)
		}
	}
	for _, data := range d.Status.Data {
		for _, backup := range data.Backups {
			if isDismissed(d, backup.ID) {
				dismissed = append(dismissed, backup.ID)
			}
		}
	}
	return strings.Join(dismissed, ",")
}
