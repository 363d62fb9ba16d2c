package hosting

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/hosting/provider"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

var orphanCount = metrics.NewGauge(&metrics.GaugeOpts{
	Name:           "infra_hosting_orphans",
	Help:           "Deployments that a provider has guests of, and that no ManagedDeployment names.",
	StabilityLevel: metrics.ALPHA,
})

// RegisterMetrics makes them part of the process's registry, also where no hosting controller runs:
// an alert has something to look at then.
var RegisterMetrics = sync.OnceFunc(func() { legacyregistry.MustRegister(orphanCount) })

// hosted names the guests of a deployment at their provider. Several can have one Key: a name
// is free again once its ManagedDeployment is gone.
type hosted struct {
	Key
	provider string
	ref      provider.Ref
}

func hostedOf(k Key, d *v1alpha1.ManagedDeployment) hosted {
	return hosted{k, d.Spec.Provider, deploymentOf(k, d).Ref}
}

// rebuildCommand returns the command that recreates the ManagedDeployment from the ledger.
func (h hosted) rebuildCommand() string {
	command := fmt.Sprintf("kubectl infra rebuild %s --provider %s --tenant %s --identity %s", h.Name, h.provider, h.ref.Tenant, h.ref.Identity)
	if h.ref.Region != "" {
		command += " --region " + h.ref.Region
	}
	return command
}

// orphans are guests without a ManagedDeployment, as after the store was restored or a finalizer
// was removed by hand. They are reported and never removed: that an object is absent is nobody's order.
type orphans struct {
	cached    func(Key) *v1alpha1.ManagedDeployment
	providers map[string]provider.Provider

	mu    sync.Mutex
	known sets.Set[hosted]
}

// check whether guests are orphans, and report it if that is news.
func (o *orphans) check(ctx context.Context, h hosted) (time.Time, error) {
	is, err := o.isOrphan(ctx, h)
	if err != nil {
		return time.Time{}, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if is == o.known.Has(h) {
		return time.Time{}, nil
	}
	log := klog.FromContext(ctx).WithValues("name", h.Name, "provider", h.provider, "tenant", h.ref.Tenant, "region", h.ref.Region, "identity", h.ref.Identity)
	if is {
		o.known.Insert(h)
		log.Info("Guests are orphans: no ManagedDeployment names them", "remedy", h.rebuildCommand())
	} else {
		o.known.Delete(h)
		log.Info("Guests are no orphans any more")
	}
	orphanCount.Set(float64(len(o.known)))
	return time.Time{}, nil
}

func (o *orphans) isOrphan(ctx context.Context, h hosted) (bool, error) {
	p := o.providers[h.provider]
	if d := o.cached(h.Key); p == nil || d != nil && hostedOf(h.Key, d) == h {
		return false, nil
	}
	seen, err := p.Observe(ctx, h.ref)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("The provider's words", "err", err)
		return false, errUnseen
	}
	return seen.Ledger != nil && !seen.Ledger.Deleted, nil
}
