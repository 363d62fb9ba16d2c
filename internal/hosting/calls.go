package hosting

import (
	"context"
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// fieldManager of everything that is written.
const fieldManager = "infra-hosting"

// API is the client of the ManagedDeployments. Errors are those of the API machinery.
type API interface {
	leaseAPI
	// Get reads a deployment, not from a cache.
	Get(ctx context.Context, k Key) (*v1alpha1.ManagedDeployment, error)
	// UpdateStatus of a deployment that has the given resourceVersion and fencing token.
	UpdateStatus(ctx context.Context, d *v1alpha1.ManagedDeployment) (*v1alpha1.ManagedDeployment, error)
	// RemoveFinalizer takes the finalizer off a deployment of the given resourceVersion.
	RemoveFinalizer(ctx context.Context, d *v1alpha1.ManagedDeployment) error
	// Rebuild writes the workloads, sshAuthorizedKeys and paused of a deployment of the given
	// resourceVersion, and removes AnnotationRebuild.
	Rebuild(ctx context.Context, d *v1alpha1.ManagedDeployment) error
}

// calls implements API with the generated clients.
type calls struct{ clients *reconcile.Clients }

func (c *calls) Get(ctx context.Context, k Key) (*v1alpha1.ManagedDeployment, error) {
	client, err := c.clients.Hosting(k.Workspace)
	if err != nil {
		return nil, err
	}
	return client.ManagedDeployments().Get(ctx, k.Name, metav1.GetOptions{})
}

func (c *calls) UpdateStatus(ctx context.Context, d *v1alpha1.ManagedDeployment) (*v1alpha1.ManagedDeployment, error) {
	client, err := c.clients.Hosting(reconcile.WorkspaceOf(d))
	if err != nil {
		return nil, err
	}
	return client.ManagedDeployments().UpdateStatus(ctx, d, metav1.UpdateOptions{FieldManager: fieldManager})
}

func (c *calls) RemoveFinalizer(ctx context.Context, d *v1alpha1.ManagedDeployment) error {
	left := slices.DeleteFunc(append([]string{}, d.Finalizers...), func(f string) bool { return f == v1alpha1.FinalizerGuests })
	return c.patch(ctx, d, map[string]any{"metadata": map[string]any{"uid": d.UID, "resourceVersion": d.ResourceVersion, "finalizers": left}})
}

func (c *calls) Rebuild(ctx context.Context, d *v1alpha1.ManagedDeployment) error {
	return c.patch(ctx, d, map[string]any{
		"metadata": map[string]any{"uid": d.UID, "resourceVersion": d.ResourceVersion, "annotations": map[string]any{v1alpha1.AnnotationRebuild: nil}},
		"spec":     map[string]any{"workloads": d.Spec.Workloads, "sshAuthorizedKeys": d.Spec.SSHAuthorizedKeys, "paused": d.Spec.Paused},
	})
}

func (c *calls) patch(ctx context.Context, d *v1alpha1.ManagedDeployment, fields map[string]any) error {
	client, err := c.clients.Hosting(reconcile.WorkspaceOf(d))
	if err != nil {
		return err
	}
	patch, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	_, err = client.ManagedDeployments().Patch(ctx, d.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
	return err
}

func (c *calls) Lease(ctx context.Context, k Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error) {
	client, err := c.clients.Hosting(k.Workspace)
	if err != nil {
		return v1alpha1.ManagedDeploymentLeaseStatus{}, err
	}
	got, err := client.ManagedDeployments().RequestLease(ctx, k.Name, &v1alpha1.ManagedDeploymentLease{Spec: spec}, metav1.CreateOptions{FieldManager: fieldManager})
	if err != nil {
		return v1alpha1.ManagedDeploymentLeaseStatus{}, err
	}
	return got.Status, nil
}
