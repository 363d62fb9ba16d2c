package kubernetes

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// labelRoot is on roots.
const labelRoot = "hosting.socialweb.computer/root"

// warning to whoever looks at a root.
const warning = "Without this ConfigMap the cluster deletes the guests that name it as their owner, with their disks."

// root of the objects that an order makes.
type root struct {
	Name string    `json:"name"`
	UID  types.UID `json:"uid"`
}

// owner is what an object names as its root.
func (r root) owner() metav1.OwnerReference {
	yes := true
	return metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: r.Name, UID: r.UID, Controller: &yes}
}

// rootOf an object is the uid of the one that it names; "": none.
func rootOf(o metav1.Object) types.UID {
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil {
		return owner.UID
	}
	return ""
}

// has tells whether one of the roots has a uid.
func (l *ledger) has(uid types.UID) bool {
	return slices.ContainsFunc(l.Roots, func(r root) bool { return r.UID == uid })
}

// makeRoot for a deployment. It counts once the ledger names it.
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

// removeRoot with all that still names it.
func (p *Provider) removeRoot(ctx context.Context, r root) error {
	return ignoreGone(p.cluster.CoreV1().ConfigMaps(p.config.Namespace).Delete(ctx, r.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &r.UID}}))
}

// removeRoots of a deployment that is being deleted, also those that no ledger ever named.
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
