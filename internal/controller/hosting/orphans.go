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

	"socialweb.computer/infra-apiserver/internal/util/errorlog"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

var orphanCount = metrics.NewGauge(&metrics.GaugeOpts{
	Name:           "infra_hosting_orphans",
	Help:           "Number of deployments that have guests at a provider but no ManagedDeployment.",
	StabilityLevel: metrics.ALPHA,
})

// RegisterMetrics registers the package's metrics. Call it even if the controller is disabled, so that
// alerts always have a series to evaluate.
var RegisterMetrics = sync.OnceFunc(func() { legacyregistry.MustRegister(orphanCount) })

// hostedKey identifies a deployment's guests at their provider. Several hostedKeys can have the
// same Key, because the name of a deleted ManagedDeployment can be reused.
type hostedKey struct {
	Key
	provider string
	ref      provider.Ref
}

func hostedKeyOf(k Key, d *v1alpha1.ManagedDeployment) hostedKey {
	return hostedKey{k, d.Spec.Provider, deploymentOf(k, d).Ref}
}

// rebuildCommand returns the command that recreates the ManagedDeployment from the ledger.
func (h hostedKey) rebuildCommand() string {
	command := fmt.Sprintf("kubectl infra rebuild %s --provider %s --tenant %s --identity %s", h.Name, h.provider, h.ref.Tenant, h.ref.Identity)
	if h.ref.Region != "" {
		command += " --region " + h.ref.Region
	}
	return command
}

// orphanReconciler reports guests that have no ManagedDeployment. A restore or the manual removal
// of a finalizer can leave such guests behind. The reconciler never deletes them, because a missing
// object does not prove that a user wants the deletion.
type orphanReconciler struct {
	cached    func(Key) *v1alpha1.ManagedDeployment
	providers map[string]provider.Provider
	failures  errorlog.Log

	mu    sync.Mutex
	known sets.Set[hostedKey]
}

// Reconcile checks whether guests are orphaned, and logs any change.
func (o *orphanReconciler) Reconcile(ctx context.Context, h hostedKey) (time.Time, error) {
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
		log.Info("Found orphaned guests that have no ManagedDeployment", "remedy", h.rebuildCommand())
	} else {
		o.known.Delete(h)
		log.Info("Guests are no longer orphaned")
	}
	orphanCount.Set(float64(len(o.known)))
	return time.Time{}, nil
}

func (o *orphanReconciler) isOrphan(ctx context.Context, h hostedKey) (bool, error) {
	p := o.providers[h.provider]
	if d := o.cached(h.Key); p == nil || d != nil && hostedKeyOf(h.Key, d) == h {
		return false, nil
	}
	seen, err := p.Observe(ctx, h.ref)
	o.failures.Report(ctx, err, "Provider failed to observe the guests", h)
	if err != nil {
		return false, errObserveFailed
	}
	return seen.Ledger != nil && !seen.Ledger.Deleted, nil
}
