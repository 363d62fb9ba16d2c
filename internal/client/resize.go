package client

import (
	"cmp"
	"context"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Resize replaces a contract's guest with one of another size. Each field of size that is nil keeps its value.
func (c *Client) Resize(ctx context.Context, g DeclaredGuest, size v1alpha1.ComputeResources, o *DataOptions) (*DataResult, error) {
	p, err := o.Contracts.declaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	edited, old := p.spec.DeepCopy(), ptr.Deref(p.spec.Resources, v1alpha1.ComputeResources{})
	edited.Resources = &v1alpha1.ComputeResources{CPU: cmp.Or(size.CPU, old.CPU), Memory: cmp.Or(size.Memory, old.Memory), Storage: cmp.Or(size.Storage, old.Storage)}
	isSize := func(r *v1alpha1.ComputeResources) bool { return equality.Semantic.DeepEqual(r, edited.Resources) }
	fate := "The guest declares no data, so it loses all its files."
	switch {
	case !p.running():
	case isSize(p.spec.Resources) && isSize(p.current.Spec.Resources):
		return &DataResult{Deployment: g.Deployment, Completed: true}, nil
	case p.spec.Data != nil:
		fate, err = "The guest loses all files outside "+p.paths()+".", p.checkHandover()
	}
	if p.running() {
		if err := cmp.Or(err, p.requireReplace(), p.checkStopFirst(o)); err != nil {
			return nil, err
		}
		if err := o.confirm(ctx, "This replaces the guest of %s, changes its addresses, and runs its user data again. %s", p, fate+p.unchecked()); err != nil {
			return nil, err
		}
	}
	result, err := c.editContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	return result, c.awaitReplacement(ctx, p, result, o, func(p *guestPair) (Progress, error) {
		if p.spec != nil && !isSize(p.spec.Resources) {
			return Progress{}, errReverted
		}
		return replacementOf(p, func(cc *v1alpha1.ComputeContract) bool { return isSize(cc.Spec.Resources) })
	})
}
