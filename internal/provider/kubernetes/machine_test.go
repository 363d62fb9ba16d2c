//go:build e2e

package kubernetes

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// machine is the smallest virtual machine: see test/node/disk.sh.
func machine() v1alpha1.Workload {
	return v1alpha1.Workload{
		Name: "main", Image: "containerdisk://localhost/machine:node",
		Memory: new(resource.MustParse("192Mi")), Storage: new(resource.MustParse("256Mi")),
	}
}

// retryingProvider gives an order again where the start of a guest takes two: a virtual machine's, whose disk is
// made first. The hosting controller does so.
type retryingProvider struct {
	provider.Provider
	order func() error
}

func orderedAgain(p func() provider.Provider) func() provider.Provider {
	return func() provider.Provider { return &retryingProvider{Provider: p()} }
}

func (a *retryingProvider) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	a.order = func() error { return a.Provider.Apply(ctx, d, plan, token) }
	return a.order()
}

func (a *retryingProvider) Observe(ctx context.Context, r provider.Ref) (*provider.Observed, error) {
	o, err := a.Provider.Observe(ctx, r)
	if err == nil && a.order != nil && slices.ContainsFunc(o.Guests, func(g provider.Guest) bool { return g.Down && g.Phase == v1alpha1.GuestStarting }) {
		err = a.order()
	}
	return o, err
}
