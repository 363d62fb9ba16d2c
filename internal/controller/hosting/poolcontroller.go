package hosting

import (
	"context"
	"fmt"

	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// indexOffer indexes deployments by the workspace and the name of their offer.
const indexOffer = "pool"

// poolController connects a poolReconciler to the informers. It has its own cache of offers. The
// hosting controller starts to reconcile deployments even if that cache has not synced yet.
type poolController struct {
	offers     cache.SharedIndexInformer
	queue      *framework.Queue[poolKey]
	reconciler *poolReconciler
}

func newPoolController(c *Config, clients *framework.Clients, offers, deployments cache.SharedIndexInformer) (*poolController, error) {
	err := deployments.AddIndexers(cache.Indexers{indexOffer: func(o any) ([]string, error) {
		return []string{offerOf(o.(*v1alpha1.ManagedDeployment)).cacheKey()}, nil
	}})
	if err != nil {
		return nil, fmt.Errorf("add index: %w", err)
	}
	p := &poolController{offers: offers, queue: framework.NewQueue[poolKey]("infra_hosting_pools", c.Clock)}
	p.reconciler = &poolReconciler{
		providers: c.Providers, host: c.Host, clock: c.Clock, offer: p.cached,
		deployments: func(k poolKey) []*v1alpha1.ManagedDeployment {
			return framework.ByIndex[*v1alpha1.ManagedDeployment](deployments, indexOffer, k.cacheKey())
		},
		updateStatus: func(ctx context.Context, k poolKey, o *v1alpha1.ComputeOffer) error {
			return (&apiClient{clients}).updateOffer(ctx, k.Workspace, o)
		},
	}
	if _, err := offers.AddEventHandler(framework.OnChange(offers, p.changed).Handler); err != nil {
		return nil, fmt.Errorf("add event handler: %w", err)
	}
	return p, nil
}

func offerOf(d *v1alpha1.ManagedDeployment) poolKey {
	return poolKey{Key{framework.WorkspaceOf(d), d.Labels[v1alpha1.LabelOffer]}}
}

func (k poolKey) cacheKey() string { return k.Workspace + "/" + k.Name }

func (p *poolController) cached(k poolKey) *v1alpha1.ComputeOffer {
	return framework.Get[*v1alpha1.ComputeOffer](p.offers, k.cacheKey())
}

// changed handles an informer event. For an offer, it enqueues the offer. For a
// deployment, it enqueues the deployment's offer if that offer has a pool. Either argument may be
// nil.
func (p *poolController) changed(was, is any) {
	for _, o := range []any{was, is} {
		switch o := o.(type) {
		case *v1alpha1.ComputeOffer:
			p.queue.Add(poolKey{Key{framework.WorkspaceOf(o), o.Name}})
		case *v1alpha1.ManagedDeployment:
			if offer := p.cached(offerOf(o)); offer != nil && len(offer.Spec.WarmPool) > 0 {
				p.queue.Add(offerOf(o))
			}
		}
	}
}

// run reconciles pools until ctx is canceled.
func (p *poolController) run(ctx context.Context) {
	if !cache.WaitFor(ctx, "", p.offers.HasSyncedChecker()) {
		return
	}
	for name, candidate := range p.reconciler.providers {
		pooler, ok := candidate.(provider.Pooler)
		if !ok {
			continue
		}
		refs, err := pooler.Pools(ctx) // Their offers may have been deleted while no controller was running.
		if err != nil {
			klog.FromContext(ctx).Info("Failed to list warm pools", "provider", name, "err", err)
		}
		for _, r := range refs {
			p.queue.Add(poolKey{Key(r)})
		}
	}
	p.queue.Run(ctx, 1, p.reconciler.Reconcile)
}
