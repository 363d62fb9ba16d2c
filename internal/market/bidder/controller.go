package bidder

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/hosting/informers/externalversions"
)

// countWithin is how soon an offer counts its new guests. Nobody waits for that, and many may come
// at once.
const countWithin = 3 * time.Second

// Config of a Controller.
type Config struct {
	// Server of the ComputeOffers and ManagedDeployments.
	Server *rest.Config
	// Workspaces says that the server has a door /clusters/<workspace> for each workspace,
	// and that all are to be kept.
	Workspaces bool
	// Network reaches the requesters.
	Network *market.Network
	// Clock; nil: the real one.
	Clock clock.WithTicker
	// Workers; 0: DefaultWorkers.
	Workers int
}

// Controller bids for the ComputeOffers of a server.
type Controller struct {
	factory    externalversions.SharedInformerFactory
	api        *calls
	runner     *reconcile.Runner[Key]
	reconciler *Reconciler
	network    *market.Network

	mu        sync.Mutex // guards what follows
	base      context.Context
	following map[Key]context.CancelFunc // by offer and requester
	wg        sync.WaitGroup
}

// New makes a Controller. Nothing is asked yet.
func New(c Config) (*Controller, error) {
	if c.Server == nil || c.Network == nil {
		return nil, errors.New("bidder: no server, or no network")
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	clients, err := reconcile.NewClients(c.Server, c.Workspaces)
	if err != nil {
		return nil, err
	}
	seen, err := clients.SeeingHosting()
	if err != nil {
		return nil, err
	}
	ctrl := &Controller{
		factory: externalversions.NewSharedInformerFactoryWithOptions(seen, 0, reconcile.HostingInformerOptions()...),
		runner:  reconcile.NewRunner[Key]("infra_bidder", c.Workers, c.Clock), network: c.Network, following: map[Key]context.CancelFunc{},
	}
	kinds := ctrl.factory.Hosting().V1alpha1()
	ctrl.api = &calls{clients: clients, offers: kinds.ComputeOffers().Informer(), deployments: kinds.ManagedDeployments().Informer()}
	if err := ctrl.api.deployments.AddIndexers(cache.Indexers{indexOffer: byOffer}); err != nil {
		return nil, fmt.Errorf("index: %w", err)
	}
	ctrl.reconciler = NewReconciler(&Environment{
		API: ctrl.api, Others: c.Network, Clock: c.Clock, Wake: func(k Key) { ctrl.runner.Queue.Add(k) }, Follow: ctrl.follow,
		NamedOnly: c.Network.Jetstream == "",
	})
	return ctrl, nil
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Run runs the controller until ctx is canceled, and waits for it to stop. Guests keep running.
// Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-bidder"))
	c.mu.Lock()
	c.base = ctx
	c.mu.Unlock()
	defer c.wg.Wait()
	handler := cache.ResourceEventHandlerFuncs{AddFunc: c.added, DeleteFunc: c.changed, UpdateFunc: func(old, current any) {
		if tells(old, current) {
			c.changed(current)
		}
	}}
	return c.runner.Run(ctx, &reconcile.Loop[Key]{
		Factories: []reconcile.InformerFactory{c.factory},
		Watches:   []reconcile.Watch{{Informer: c.api.offers, Handler: handler}, {Informer: c.api.deployments, Handler: handler}},
		Reconcile: c.reconciler.Reconcile,
	})
}

// isNew tells of a deployment that no hosting controller has done anything for.
func isNew(d *v1alpha1.ManagedDeployment) bool {
	return d.Status.Phase == "" || d.Status.Phase == v1alpha1.DeploymentPending
}

// tells whether what has changed can matter to an offer or a request: of a deployment it is
// its end, and what becomes of its guest.
func tells(was, is any) bool {
	before, ok := was.(*v1alpha1.ManagedDeployment)
	if !ok {
		return true
	}
	d := is.(*v1alpha1.ManagedDeployment)
	if before.UID != d.UID || before.Labels[v1alpha1.LabelOffer] != d.Labels[v1alpha1.LabelOffer] || awaitsLedger(before) != awaitsLedger(d) {
		return true
	}
	underWay := isNew(d) || d.Status.Phase == v1alpha1.DeploymentProvisioning
	return before.DeletionTimestamp.IsZero() != d.DeletionTimestamp.IsZero() || !underWay &&
		(before.Status.Phase != d.Status.Phase || before.Status.DiagnosticCode != d.Status.DiagnosticCode || !equality.Semantic.DeepEqual(before.Status.Guests, d.Status.Guests))
}

// added is an offer, or a deployment. Of one that nobody has taken on yet there is nothing to
// tell its requester.
func (c *Controller) added(o any) {
	if d, ok := o.(*v1alpha1.ManagedDeployment); ok && isNew(d) && !awaitsLedger(d) && d.DeletionTimestamp == nil && d.Labels[v1alpha1.LabelOffer] != "" {
		c.runner.Queue.AddWithin(Key{Workspace: reconcile.WorkspaceOf(d), Offer: d.Labels[v1alpha1.LabelOffer]}, countWithin)
		return
	}
	c.changed(o)
}

// changed looks at an offer again, or at the request that a deployment was made of.
func (c *Controller) changed(o any) {
	if gone, ok := o.(cache.DeletedFinalStateUnknown); ok {
		o = gone.Obj
	}
	switch o := o.(type) {
	case *v1alpha1.ComputeOffer:
		c.runner.Queue.Add(Key{Workspace: reconcile.WorkspaceOf(o), Offer: o.Name})
	case *v1alpha1.ManagedDeployment:
		k := Key{Workspace: reconcile.WorkspaceOf(o), Offer: o.Labels[v1alpha1.LabelOffer]}
		if k.Offer == "" {
			if len(o.Name) == len(market.BidKey("")) { // an operator may have recreated a guest of the market
				for _, offer := range c.api.Offers(k.Workspace) {
					c.runner.Queue.Add(Key{Workspace: k.Workspace, Offer: offer.Name, Requester: o.Spec.Tenant})
				}
			}
			return
		}
		if o.DeletionTimestamp != nil {
			c.runner.Queue.Add(k) // the offer counts its guests
		} else {
			c.runner.Queue.AddWithin(k, countWithin)
		}
		did, key := market.SplitURI(o.Annotations[market.AnnotationRFP])
		if k.Requester, k.RKey = did, key.RKey; did != "" {
			if o.DeletionTimestamp != nil {
				c.reconciler.deletions.add(k, false)
			}
			c.runner.Queue.Add(k)
		}
	}
}

// follow the requesters of an offer, and no others.
func (c *Controller) follow(offer Key, dids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, stop := range maps.Clone(c.following) {
		if k.Workspace == offer.Workspace && k.Offer == offer.Offer && !slices.Contains(dids, k.Requester) {
			stop()
			delete(c.following, k)
		}
	}
	for _, did := range dids {
		k := Key{Workspace: offer.Workspace, Offer: offer.Offer, Requester: did}
		if c.following[k] != nil || c.base.Err() != nil {
			continue
		}
		ctx, stop := context.WithCancel(c.base)
		c.following[k] = stop
		c.wg.Go(func() {
			defer stop()
			if did == Anyone {
				c.followEverybody(ctx, offer)
				return
			}
			c.runner.Queue.Add(k) // a stream that cannot connect reports nothing
			c.network.Follow(ctx, did, func(changed atproto.Key) {
				if changed.RKey != "" && changed.Collection != lexicons.MarketRFP && changed.Collection != lexicons.MarketAward {
					return // it is a bidder, too, or tells that it lives
				}
				k := k
				k.RKey = changed.RKey // empty: all of them are looked at
				c.runner.Queue.Add(k)
			})
		})
	}
}

// followEverybody looks at whatever anybody requests of an offer.
func (c *Controller) followEverybody(ctx context.Context, offer Key) {
	c.network.FollowEverybody(ctx, func(did string, changed atproto.Key) {
		if did != "" {
			c.runner.Queue.Add(Key{Workspace: offer.Workspace, Offer: offer.Offer, Requester: did, RKey: changed.RKey})
			return
		}
		for _, d := range c.api.Guests(offer) { // they may have been given back meanwhile
			c.runner.Queue.Add(Key{Workspace: offer.Workspace, Offer: offer.Offer, Requester: d.Spec.Tenant})
		}
	}, lexicons.MarketRFP, lexicons.MarketAward)
}
