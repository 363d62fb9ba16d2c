package infra

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// fieldManager is the field manager for all writes except server-side applies.
const fieldManager = "infra-controller"

// apiClient implements API with the generated clients. The contracts may be on another server.
type apiClient struct{ deployments, contracts *framework.Clients }

var _ API = (*apiClient)(nil)

// Deployment implements API.
func (c *apiClient) Deployment(ctx context.Context, k Key) (*lifecycle.Deployment, error) {
	client, err := c.deployments.Socialweb(k.Workspace)
	if err != nil {
		return nil, err
	}
	if k.Kind == lifecycle.KindEphemeralInfra {
		o, err := client.EphemeralInfras().Get(ctx, k.Name, metav1.GetOptions{})
		if err != nil {
			return nil, err
		}
		return lifecycle.FromEphemeralInfra(o), nil
	}
	o, err := client.Infras().Get(ctx, k.Name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return lifecycle.FromInfra(o), nil
}

// CheckRecord implements API. A stale answer is the only reason for which the server adds a warning to a GET.
func (c *apiClient) CheckRecord(ctx context.Context, k Key) error {
	client, err := c.deployments.Socialweb(k.Workspace)
	if err != nil {
		return err
	}
	result := client.RESTClient().Get().Resource("ephemeralinfras").Name(k.Name).WarningHandler(rest.NoWarnings{}).Do(ctx)
	if len(result.Warnings()) > 0 {
		return errStaleRead
	}
	return result.Error()
}

// UpdateStatus implements API.
func (c *apiClient) UpdateStatus(ctx context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	client, err := c.deployments.Socialweb(framework.WorkspaceOf(d))
	if err != nil {
		return nil, err
	}
	options := metav1.UpdateOptions{FieldManager: fieldManager}
	if d.Kind == lifecycle.KindEphemeralInfra {
		o, err := client.EphemeralInfras().UpdateStatus(ctx, d.EphemeralInfra(), options)
		if err != nil {
			return nil, err
		}
		return lifecycle.FromEphemeralInfra(o), nil
	}
	o, err := client.Infras().UpdateStatus(ctx, d.Infra(), options)
	if err != nil {
		return nil, err
	}
	return lifecycle.FromInfra(o), nil
}

// AddFinalizer implements API.
func (c *apiClient) AddFinalizer(ctx context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	return c.setFinalizers(ctx, d, append(slices.Clone(d.Finalizers), v1alpha1.FinalizerRelease))
}

// RemoveFinalizer implements API.
func (c *apiClient) RemoveFinalizer(ctx context.Context, d *lifecycle.Deployment) error {
	_, err := c.setFinalizers(ctx, d, withoutOurs(d.Finalizers))
	return err
}

func (c *apiClient) setFinalizers(ctx context.Context, d *lifecycle.Deployment, to []string) (*lifecycle.Deployment, error) {
	client, err := c.deployments.Socialweb(framework.WorkspaceOf(d))
	if err != nil {
		return nil, err
	}
	patch, err := finalizersPatch(&d.ObjectMeta, to)
	if err != nil {
		return nil, err
	}
	options := metav1.PatchOptions{FieldManager: fieldManager}
	if d.Kind == lifecycle.KindEphemeralInfra {
		o, err := client.EphemeralInfras().Patch(ctx, d.Name, types.MergePatchType, patch, options)
		if err != nil {
			return nil, err
		}
		return lifecycle.FromEphemeralInfra(o), nil
	}
	o, err := client.Infras().Patch(ctx, d.Name, types.MergePatchType, patch, options)
	if err != nil {
		return nil, err
	}
	return lifecycle.FromInfra(o), nil
}

// DeleteDeployment implements API.
func (c *apiClient) DeleteDeployment(ctx context.Context, d *lifecycle.Deployment) error {
	client, err := c.deployments.Socialweb(framework.WorkspaceOf(d))
	if err != nil {
		return err
	}
	if d.Kind != lifecycle.KindEphemeralInfra {
		return fmt.Errorf("%s %s cannot be deleted automatically", d.Kind, d.Name)
	}
	return client.EphemeralInfras().Delete(ctx, d.Name, ofUID(d.UID))
}

// Evidence implements API.
func (c *apiClient) Evidence(ctx context.Context, workspace, repo string, query recovery.Query) (*recovery.Evidence, error) {
	client, err := c.deployments.Socialweb(workspace)
	if err != nil {
		return nil, err
	}
	return recovery.Client{API: client.RESTClient()}.Evidence(ctx, repo, query)
}

func ofUID(uid types.UID) metav1.DeleteOptions {
	return metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}}
}

// metaPatch is a merge patch with optional UID and resourceVersion preconditions.
type metaPatch struct {
	Metadata struct {
		UID             types.UID         `json:"uid,omitempty"`
		ResourceVersion string            `json:"resourceVersion,omitempty"`
		Finalizers      *[]string         `json:"finalizers,omitempty"`
		Annotations     map[string]string `json:"annotations,omitempty"`
	} `json:"metadata"`
	Spec   map[string]any `json:"spec,omitempty"`
	Status map[string]any `json:"status,omitempty"`
}

// finalizersPatch returns a patch that sets the finalizers if the object has not changed.
func finalizersPatch(m *metav1.ObjectMeta, to []string) ([]byte, error) {
	var p metaPatch
	p.Metadata.UID, p.Metadata.ResourceVersion, p.Metadata.Finalizers = m.UID, m.ResourceVersion, &to
	return json.Marshal(p)
}

// withoutOurs returns the finalizers of other controllers. The result is never nil, so it is encoded as a list.
func withoutOurs(finalizers []string) []string {
	return slices.DeleteFunc(append([]string{}, finalizers...), func(f string) bool { return f == v1alpha1.FinalizerRelease })
}
