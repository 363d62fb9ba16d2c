package hosting

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/hosting/decision"
	"socialweb.computer/infra-apiserver/internal/util/errorlog"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Providers do not report changes of their pools, so pools are polled at these intervals.
const (
	fillingPoolInterval = time.Second
	poolInterval        = 10 * time.Second
)

// errPoolFailed replaces a provider's error, which is logged only once.
var errPoolFailed = errors.New("the provider failed to delete a warm pool")

// poolKey names a ComputeOffer.
type poolKey struct{ Key }

// GetKind returns the kind of the object, for logging.
func (poolKey) GetKind() string { return "ComputeOffer" }

// poolReconciler keeps the warm pools of ComputeOffers at their desired size, and reports their state.
//
// It requires no lease, because pooled guests contain no data. A pooled guest is assigned to a
// deployment during an Apply call.
type poolReconciler struct {
	// The offer and deployments functions read from caches. The offer function returns nil if the
	// offer does not exist.
	offer       func(poolKey) *v1alpha1.ComputeOffer
	deployments func(poolKey) []*v1alpha1.ManagedDeployment
	// updateStatus writes an offer's status if the resourceVersion is current.
	updateStatus func(context.Context, poolKey, *v1alpha1.ComputeOffer) error

	failures  errorlog.Log
	providers map[string]provider.Provider
	host      string
	clock     clock.PassiveClock
}

// Reconcile reconciles the pool of an offer, which may have been deleted.
func (r *poolReconciler) Reconcile(ctx context.Context, k poolKey) (time.Time, error) {
	o := r.offer(k)
	name := r.providerOf(o)
	if err := r.deletePoolsExcept(ctx, k, name); err != nil || o == nil {
		return time.Time{}, err
	}
	next := o.DeepCopy()
	var requeueAt time.Time
	switch p, pool := r.providers[name], o.Status.WarmPool; {
	case p != nil && p.OwnDisk() && (pool == nil || pool.Host == ""):
		// Several hosts can run the same provider. The first host that writes its name to the
		// status runs the pool.
		next.Status.WarmPool = &v1alpha1.WarmPoolStatus{Host: r.host}
	case p != nil:
		requeueAt = r.setPool(ctx, k, p, next)
	case len(o.Spec.WarmPool) == 0, pool != nil && pool.Host == r.host && o.Generation > poolGeneration(o):
		// Either the offer has no pool, or its provider has changed. In the second case, this host
		// ran the pool but does not have the new provider.
		next.Status.WarmPool = nil
		meta.RemoveStatusCondition(&next.Status.Conditions, v1alpha1.ConditionWarmPoolReady)
	}
	if equality.Semantic.DeepEqual(next.Status, o.Status) {
		return requeueAt, nil
	}
	return requeueAt, framework.IgnoreGone(r.updateStatus(ctx, k, next))
}

// poolGeneration returns the offer's generation as recorded in the WarmPoolReady condition. If that
// condition does not exist yet, it returns the offer's current generation.
func poolGeneration(o *v1alpha1.ComputeOffer) int64 {
	if c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionWarmPoolReady); c != nil {
		return c.ObservedGeneration
	}
	return o.Generation
}

// providerOf returns the name of the provider for an offer's pool. It returns "" if this controller
// does not run the pool.
func (r *poolReconciler) providerOf(o *v1alpha1.ComputeOffer) string {
	if o == nil || len(o.Spec.WarmPool) == 0 || r.providers[o.Spec.Provider] == nil {
		return ""
	}
	if pool := o.Status.WarmPool; pool != nil && pool.Host != "" && pool.Host != r.host {
		return ""
	}
	return o.Spec.Provider
}

// deletePoolsExcept deletes an offer's pool at all providers but one.
func (r *poolReconciler) deletePoolsExcept(ctx context.Context, k poolKey, keep string) error {
	for name, p := range r.providers {
		if pooler, ok := p.(provider.Pooler); ok && name != keep {
			_, err := pooler.SetPool(ctx, &provider.Pool{PoolRef: provider.PoolRef(k.Key)})
			r.failures.Report(ctx, err, "Provider failed to delete a warm pool", [2]any{k, name}, "provider", name)
			if err != nil {
				return errPoolFailed
			}
		}
	}
	return nil
}

// setPool calls the provider and stores the result in the offer's status. It returns the time at
// which to call the provider again.
func (r *poolReconciler) setPool(ctx context.Context, k poolKey, p provider.Provider, o *v1alpha1.ComputeOffer) time.Time {
	guests := decision.PoolGuests(o, r.deployments(k))
	seen, err := provider.PoolStatus{}, provider.ErrPoolUnsupported
	if pooler, ok := p.(provider.Pooler); ok {
		seen, err = pooler.SetPool(ctx, &provider.Pool{PoolRef: provider.PoolRef(k.Key), Region: o.Spec.Region, Guests: guests})
	}
	o.Status.WarmPool = &v1alpha1.WarmPoolStatus{Desired: int32(len(guests)), Ready: int32(seen.Ready)}
	if p.OwnDisk() {
		o.Status.WarmPool.Host = r.host
	}
	c := decision.PoolCondition(o, len(guests), seen, err)
	meta.SetStatusCondition(&o.Status.Conditions, c)
	switch {
	case c.Reason == decision.ReasonPoolUnsupported:
		return time.Time{}
	case c.Reason == decision.ReasonPoolFilling:
		return r.clock.Now().Add(fillingPoolInterval)
	}
	r.failures.Report(ctx, err, "Provider failed to update a warm pool", k)
	return r.clock.Now().Add(poolInterval)
}
