package problem

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Dismiss stops a loss from being a problem. It updates both the server and the workspace.
func (w *Workspace) Dismiss(ctx context.Context, c *client.Client, p *Problem) error {
	i := slices.IndexFunc(w.Deployments, func(d *client.Deployment) bool { return d.Kind.Name == p.Kind && d.Name == p.Name })
	d := w.Deployments[i]
	awards := []string{p.LostAward}
	for _, loss := range d.Status.Losses { // The awards of expired losses are dropped.
		if isDismissed(d, loss) {
			awards = append(awards, loss.Award)
		}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"uid": d.Meta.UID, "annotations": map[string]string{v1alpha1.AnnotationDismissedLosses: strings.Join(awards, ",")},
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

func isDismissed(d *client.Deployment, loss v1alpha1.GuestLoss) bool {
	return slices.Contains(strings.Split(d.Meta.Annotations[v1alpha1.AnnotationDismissedLosses], ","), loss.Award)
}
