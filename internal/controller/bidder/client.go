package bidder

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialwebv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// fieldManager is the field manager for this controller's writes.
const fieldManager = "infra-bidder"

// indexOffer is the name of the index that finds ManagedDeployments by workspace and offer.
const indexOffer = "offer"

// apiClient implements API with the generated clients and informers.
type apiClient struct {
	clients     *framework.Clients
	offers      cache.SharedIndexInformer
	deployments cache.SharedIndexInformer
}

func byOffer(o any) ([]string, error) {
	d := o.(*v1alpha1.ManagedDeployment)
	return []string{framework.WorkspaceOf(d) + "/" + d.Labels[v1alpha1.LabelOffer]}, nil
}

// Offer implements API.
func (c *apiClient) Offer(k Key) *v1alpha1.ComputeOffer {
	o := framework.Get[*v1alpha1.ComputeOffer](c.offers, k.Workspace+"/"+k.Offer)
	if o == nil {
		return nil
	}
	out := *o
	out.ObjectMeta = framework.WithoutNamespace(out.ObjectMeta)
	return &out
}

// Offers implements API.
func (c *apiClient) Offers(workspace string) (out []*v1alpha1.ComputeOffer) {
	for _, o := range c.offers.GetStore().List() {
		if o := o.(*v1alpha1.ComputeOffer); framework.WorkspaceOf(o) == workspace {
			out = append(out, o)
		}
	}
	return out
}

// Guests implements API.
func (c *apiClient) Guests(k Key) []*v1alpha1.ManagedDeployment {
	return framework.ByIndex[*v1alpha1.ManagedDeployment](c.deployments, indexOffer, k.Workspace+"/"+k.Offer)
}

// Deployment implements API.
func (c *apiClient) Deployment(ctx context.Context, workspace, name string) (*v1alpha1.ManagedDeployment, error) {
	client, err := c.clients.Hosting(workspace)
	if err != nil {
		return nil, err
	}
	return client.ManagedDeployments().Get(ctx, name, metav1.GetOptions{})
}

// Create implements API.
func (c *apiClient) Create(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error {
	client, err := c.clients.Hosting(workspace)
	if err != nil {
		return err
	}
	_, err = client.ManagedDeployments().Create(ctx, d, metav1.CreateOptions{FieldManager: fieldManager})
	return err
}

// Link implements API.
func (c *apiClient) Link(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error {
	return c.patch(ctx, workspace, d.Name, map[string]any{"metadata": map[string]any{"resourceVersion": d.ResourceVersion, "labels": d.Labels, "annotations": d.Annotations}})
}

// SetPower implements API.
func (c *apiClient) SetPower(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error {
	return c.patch(ctx, workspace, d.Name, map[string]any{
		"metadata": map[string]any{"resourceVersion": d.ResourceVersion},
		"spec":     map[string]any{"powerState": d.Spec.PowerState, "restartToken": d.Spec.RestartToken, "onPowerOff": d.Spec.OnPowerOff},
	})
}

func (c *apiClient) patch(ctx context.Context, workspace, name string, fields map[string]any) error {
	client, err := c.clients.Hosting(workspace)
	if err != nil {
		return err
	}
	patch, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	_, err = client.ManagedDeployments().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
	return err
}

// Delete implements API.
func (c *apiClient) Delete(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error {
	client, err := c.clients.Hosting(workspace)
	if err != nil {
		return err
	}
	// The server's warning is meant for a person who deletes a rented guest.
	return client.RESTClient().Delete().Resource("manageddeployments").Name(d.Name).WarningHandler(rest.NoWarnings{}).
		Body(metav1.NewPreconditionDeleteOptions(string(d.UID))).Do(ctx).Error()
}

// Account implements API.
func (c *apiClient) Account(ctx context.Context, workspace, repo string) (did, reason string, err error) {
	client, err := c.clients.Socialweb(workspace)
	if err != nil {
		return "", "", err
	}
	r, err := client.AtprotoRepos().Get(ctx, repo, metav1.GetOptions{ResourceVersion: "0"})
	if err != nil {
		return "", "", err
	}
	unreachable := meta.IsStatusConditionFalse(r.Status.Conditions, socialwebv1alpha1.ConditionReachable)
	if unreachable || meta.IsStatusConditionFalse(r.Status.Conditions, socialwebv1alpha1.ConditionStreaming) {
		reason = fmt.Sprintf("AtprotoRepo %q cannot reach its PDS: check its conditions, and this host's network, DNS and clock", repo)
	}
	switch {
	case r.Status.Access == socialwebv1alpha1.AccessReadWrite:
		return r.Status.DID, reason, nil
	case unreachable:
		return "", reason, nil
	}
	return "", fmt.Sprintf("AtprotoRepo %q is not writable; check its conditions", repo), nil
}

// UpdateOffer implements API.
func (c *apiClient) UpdateOffer(ctx context.Context, workspace string, o *v1alpha1.ComputeOffer) error {
	client, err := c.clients.Hosting(workspace)
	if err != nil {
		return err
	}
	_, err = client.ComputeOffers().UpdateStatus(ctx, o, metav1.UpdateOptions{FieldManager: fieldManager})
	return err
}

// RemoveOfferFinalizer implements API.
func (c *apiClient) RemoveOfferFinalizer(ctx context.Context, workspace string, o *v1alpha1.ComputeOffer) error {
	client, err := c.clients.Hosting(workspace)
	if err != nil {
		return err
	}
	left := slices.DeleteFunc(append([]string{}, o.Finalizers...), func(f string) bool { return f == v1alpha1.FinalizerGuests })
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": o.UID, "resourceVersion": o.ResourceVersion, "finalizers": left}})
	if err != nil {
		return err
	}
	_, err = client.ComputeOffers().Patch(ctx, o.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
	return err
}

// Own implements API.
func (c *apiClient) Own(workspace, repo string) (market.Own, error) {
	client, err := c.clients.Socialweb(workspace)
	if err != nil {
		return nil, err
	}
	return market.Account{API: client.RESTClient(), Repo: repo}, nil
}

func sameStatus(a, b *v1alpha1.ComputeOfferStatus) bool { return equality.Semantic.DeepEqual(a, b) }
