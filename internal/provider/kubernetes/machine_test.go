//go:build e2e

package kubernetes

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// machine returns the workload of a minimal virtual machine. The script test/node/disk.sh builds
// the machine's image.
func machine() v1alpha1.Workload {
	return v1alpha1.Workload{
		Name: "main", Image: "containerdisk://localhost/machine:node",
		Memory: new(resource.MustParse("192Mi")), Storage: new(resource.MustParse("256Mi")),
	}
}

// retryingProvider calls Apply again while a guest is down and in the Starting phase. The hosting
// controller does the same. A virtual machine requires two Apply calls, because the first call only
// creates its disk.
type retryingProvider struct {
	provider.Provider
	lastApply func() error
}

func withRetries(p func() provider.Provider) func() provider.Provider {
	return func() provider.Provider { return &retryingProvider{Provider: p()} }
}

func (a *retryingProvider) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	a.lastApply = func() error { return a.Provider.Apply(ctx, d, plan, token) }
	return a.lastApply()
}

func (a *retryingProvider) Observe(ctx context.Context, r provider.Ref) (*provider.Observed, error) {
	o, err := a.Provider.Observe(ctx, r)
	if err == nil && a.lastApply != nil && slices.ContainsFunc(o.Guests, func(g provider.Guest) bool { return g.Down && g.Phase == v1alpha1.GuestStarting }) {
		err = a.lastApply()
	}
	return o, err
}
