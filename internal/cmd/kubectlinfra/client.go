package kubectlinfra

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	clientscheme "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/scheme"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// client calls the API of one workspace.
type client struct {
	api     typed.SocialwebV1alpha1Interface
	hosting hosting.HostingV1alpha1Interface
}

func (c *client) get(ctx context.Context, t target) (runtime.Object, error) {
	obj := t.kind.new()
	err := c.api.RESTClient().Get().Resource(t.kind.resource).Name(t.name).Do(ctx).Into(obj)
	return obj, err
}

func (c *client) deployment(ctx context.Context, t target) (*deployment, error) {
	obj, err := c.get(ctx, t)
	if err != nil {
		return nil, err
	}
	return asDeployment(obj), nil
}

func (c *client) repo(ctx context.Context, name string) (*v1alpha1.AtprotoRepo, error) {
	return c.api.AtprotoRepos().Get(ctx, name, metav1.GetOptions{})
}

func (c *client) contract(ctx context.Context, name string) (*v1alpha1.ComputeContract, error) {
	return c.api.ComputeContracts().Get(ctx, name, metav1.GetOptions{})
}

// pageSize is the number of objects in each page of a list. It matches kubectl's default.
const pageSize = 500

// each calls do for every object of a kind that matches the list options.
func (c *client) each(ctx context.Context, k *kind, o metav1.ListOptions, do func(runtime.Object)) error {
	o.Limit = pageSize
	for {
		list := k.newList()
		err := c.api.RESTClient().Get().Resource(k.resource).VersionedParams(&o, clientscheme.ParameterCodec).Do(ctx).Into(list)
		if err != nil {
			return err
		}
		if err := meta.EachListItem(list, func(obj runtime.Object) error { do(obj); return nil }); err != nil {
			return err
		}
		m, err := meta.ListAccessor(list)
		if err != nil {
			return err
		}
		if o.Continue = m.GetContinue(); o.Continue == "" {
			return nil
		}
	}
}

func (c *client) patch(ctx context.Context, t target, data []byte, o metav1.PatchOptions) (runtime.Object, error) {
	obj := t.kind.new()
	err := c.api.RESTClient().Patch(types.StrategicMergePatchType).Resource(t.kind.resource).Name(t.name).
		VersionedParams(&o, clientscheme.ParameterCodec).Body(data).Do(ctx).Into(obj)
	return obj, err
}

// deployment provides access to the fields that an Infra and an EphemeralInfra share.
type deployment struct {
	target
	object runtime.Object
	meta   *metav1.ObjectMeta
	spec   *v1alpha1.InfraSpec
	status *v1alpha1.InfraStatus
}

func asDeployment(obj runtime.Object) *deployment {
	switch o := obj.(type) {
	case *v1alpha1.Infra:
		return &deployment{target{infras, o.Name}, o, &o.ObjectMeta, &o.Spec, &o.Status}
	case *v1alpha1.EphemeralInfra:
		return &deployment{target{ephemeralInfras, o.Name}, o, &o.ObjectMeta, &o.Spec.InfraSpec, &o.Status.InfraStatus}
	}
	return nil
}

// phaseOf returns the phase of a contract, or an empty string if the status does not list the
// contract.
func (d *deployment) phaseOf(contract string) v1alpha1.ContractPhase {
	for i := range d.status.Contracts {
		if d.status.Contracts[i].Name == contract {
			return d.status.Contracts[i].Phase
		}
	}
	return ""
}

// declared returns the names of the contracts in the spec, in order.
func (d *deployment) declared() []string {
	out := make([]string, len(d.spec.Contracts))
	for i := range d.spec.Contracts {
		out[i] = d.spec.Contracts[i].Name
	}
	return out
}
