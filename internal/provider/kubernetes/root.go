package kubernetes

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// labelRoot marks a root ConfigMap, which owns the objects of a deployment's guests.
const labelRoot = "hosting.socialweb.computer/root"

// warning is a text that is stored in each root ConfigMap, for administrators who inspect the
// ConfigMap.
const warning = "Without this ConfigMap the cluster deletes the guests that name it as their owner, with their disks."

// root identifies the ConfigMap that owns the objects that a provider call creates.
type root struct {
	Name string    `json:"name"`
	UID  types.UID `json:"uid"`
}

// owner returns the owner reference to the root.
func (r root) owner() metav1.OwnerReference {
	yes := true
	return metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: r.Name, UID: r.UID, Controller: &yes}
}

// rootOf returns the UID of an object's controller owner, or "" if it has none.
func rootOf(o metav1.Object) types.UID {
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil {
		return owner.UID
	}
	return ""
}

// hasRoot reports whether one of the ledger's roots has the UID.
func (l *ledger) hasRoot(uid types.UID) bool {
	return slices.ContainsFunc(l.Roots, func(r root) bool { return r.UID == uid })
}

// makeRoot creates a root for a deployment. The root is used only after the ledger lists it.
func (p *Provider) makeRoot(ctx context.Context, l *ledger) (*root, error) {
	meta, err := p.meta(l.Ref, "")
	if err != nil {
		return nil, err
	}
	meta.GenerateName = anchorName(l.Ref) + "-root-"
	meta.Labels[labelRoot] = ""
	made, err := p.cluster.CoreV1().ConfigMaps(p.config.Namespace).Create(ctx, &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"warning": warning}}, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("root: %w", err)
	}
	return &root{made.Name, made.UID}, nil
}

// removeRoot deletes a root. The cluster then garbage collects the objects that the root still
// owns.
func (p *Provider) removeRoot(ctx context.Context, r root) error {
	return ignoreGone(p.cluster.CoreV1().ConfigMaps(p.config.Namespace).Delete(ctx, r.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &r.UID}}))
}

// removeRoots deletes all roots of a deployment, including roots that were never recorded in the
// ledger.
func (o *operation) removeRoots(ctx context.Context) error {
	list, err := o.cluster.CoreV1().ConfigMaps(o.config.Namespace).List(ctx, metav1.ListOptions{LabelSelector: labelDeployment + "=" + anchorName(o.ledger.Ref) + "," + labelRoot})
	if err != nil {
		return fmt.Errorf("roots: %w", err)
	}
	for i := range list.Items {
		if err := o.removeRoot(ctx, root{list.Items[i].Name, list.Items[i].UID}); err != nil {
			return err
		}
	}
	return nil
}
