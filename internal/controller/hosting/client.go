package hosting

import (
	"context"
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// fieldManager is the field manager for this controller's writes.
const fieldManager = "infra-hosting"

// API is the client for ManagedDeployments. It returns Kubernetes API errors.
type API interface {
	leaseAPI
	// Get reads a deployment from the server, bypassing the cache.
	Get(ctx context.Context, k Key) (*v1alpha1.ManagedDeployment, error)
	// UpdateStatus writes the status if the resourceVersion and the fencing token are current.
	UpdateStatus(ctx context.Context, d *v1alpha1.ManagedDeployment) (*v1alpha1.ManagedDeployment, error)
	// RemoveFinalizer removes the deployment's finalizer if the resourceVersion is current.
	RemoveFinalizer(ctx context.Context, d *v1alpha1.ManagedDeployment) error
	// Rebuild writes the spec fields that were recovered from the ledger, and removes
	// AnnotationRebuild. It fails if the resourceVersion is not current.
	Rebuild(ctx context.Context, d *v1alpha1.ManagedDeployment) error
}

// apiClient implements API with the generated clients.
type apiClient struct{ clients *framework.Clients }

func (c *apiClient) Get(ctx context.Context, k Key) (*v1alpha1.ManagedDeployment, error) {
	client, err := c.clients.Hosting(k.Workspace)
	if err != nil {
		return nil, err
	}
	return client.ManagedDeployments().Get(ctx, k.Name, metav1.GetOptions{})
}

func (c *apiClient) UpdateStatus(ctx context.Context, d *v1alpha1.ManagedDeployment) (*v1alpha1.ManagedDeployment, error) {
	client, err := c.clients.Hosting(framework.WorkspaceOf(d))
	if err != nil {
		return nil, err
	}
	return client.ManagedDeployments().UpdateStatus(ctx, d, metav1.UpdateOptions{FieldManager: fieldManager})
}

func (c *apiClient) RemoveFinalizer(ctx context.Context, d *v1alpha1.ManagedDeployment) error {
	left := slices.DeleteFunc(append([]string{}, d.Finalizers...), func(f string) bool { return f == v1alpha1.FinalizerGuests })
	return c.patch(ctx, d, map[string]any{"metadata": map[string]any{"uid": d.UID, "resourceVersion": d.ResourceVersion, "finalizers": left}})
}

func (c *apiClient) Rebuild(ctx context.Context, d *v1alpha1.ManagedDeployment) error {
	return c.patch(ctx, d, map[string]any{
		"metadata": map[string]any{"uid": d.UID, "resourceVersion": d.ResourceVersion, "annotations": map[string]any{v1alpha1.AnnotationRebuild: nil}},
		"spec": map[string]any{
			"workloads": d.Spec.Workloads, "sshAuthorizedKeys": d.Spec.SSHAuthorizedKeys, "paused": d.Spec.Paused,
			"powerState": d.Spec.PowerState, "restartToken": d.Spec.RestartToken, "onPowerOff": d.Spec.OnPowerOff, "suspension": d.Spec.Suspension,
			"keepSeconds": d.Spec.KeepSeconds, "keptDisk": d.Spec.KeptDisk,
		},
	})
}

// updateOffer writes the status of a copy of a cached offer.
func (c *apiClient) updateOffer(ctx context.Context, workspace string, o *v1alpha1.ComputeOffer) error {
	client, err := c.clients.Hosting(workspace)
	if err != nil {
		return err
	}
	o.ObjectMeta = framework.WithoutNamespace(o.ObjectMeta)
	_, err = client.ComputeOffers().UpdateStatus(ctx, o, metav1.UpdateOptions{FieldManager: fieldManager})
	return err
}

func (c *apiClient) patch(ctx context.Context, d *v1alpha1.ManagedDeployment, fields map[string]any) error {
	client, err := c.clients.Hosting(framework.WorkspaceOf(d))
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

func (c *apiClient) Lease(ctx context.Context, k Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error) {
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
