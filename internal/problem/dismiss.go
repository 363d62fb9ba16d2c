package problem

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Dismissible reports whether the problem is a loss, which no repair ends.
func (p *Problem) Dismissible() bool { return p.LostAward != "" || p.Reason == ReasonDataShrank }

// Dismiss stops a loss from being a problem. It updates both the server and the workspace.
func (w *Workspace) Dismiss(ctx context.Context, c *client.Client, p *Problem) error {
	i := slices.IndexFunc(w.Deployments, func(d *client.Deployment) bool { return d.Kind.Name == p.Kind && d.Name == p.Name })
	d := w.Deployments[i]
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
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"uid": d.Meta.UID, "annotations": map[string]string{v1alpha1.AnnotationDismissedLosses: strings.Join(dismissed, ",")},
	}})
	if err != nil {
		return err
	}
	updated, err := c.Patch(ctx, d.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	if err == nil {
		w.Deployments[i] = client.AsDeployment(updated)
	}
	return err
}

// isDismissed reports whether the user has dismissed the loss that an award or a backup identifies.
func isDismissed(d *client.Deployment, id string) bool {
	return slices.Contains(strings.Split(d.Meta.Annotations[v1alpha1.AnnotationDismissedLosses], ","), id)
}
