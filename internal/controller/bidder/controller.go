package bidder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// countWithin is the maximum delay before an offer's guest count is updated. The delay batches the
// writes for a burst of guests.
const countWithin = 3 * time.Second

// Config configures a Controller.
type Config struct {
	// Server is the API server that has the ComputeOffers and ManagedDeployments.
	Server *rest.Config
	// Workspaces makes the controller manage all workspaces, through the endpoints /clusters/<workspace>.
	Workspaces bool
	// Network reads the requesters' records.
	Network *market.Network
	// Clock defaults to the real clock.
	Clock clock.WithTicker
	// Workers is the number of workers. It defaults to framework.DefaultWorkers.
	Workers int
	// Warning returns the current warning of a provider in this process, or the zero value. The
	// warning becomes the Isolated condition of the provider's offers. The function may be nil.
	Warning func(provider string) Warning
	// Unreachable is optional. It returns a warning if requesters cannot reach this host's guests,
	// and nil otherwise. While it returns a warning, no offer places bids. Call Controller.Refresh
	// when the result changes.
	Unreachable func() *Warning
	// Informers are those of the process. If it is nil, the controller has its own.
	Informers *framework.Informers
}

// Controller bids for the ComputeOffers of a server.
type Controller struct {
	informers  *framework.Informers
	api        *apiClient
	runner     *framework.Runner[Key]
	reconciler *Reconciler
	followers  *Followers
	vouches    *market.Vouches
}

// New returns a Controller. It does not contact the server.
func New(c Config) (*Controller, error) {
	if c.Server == nil || c.Network == nil {
		return nil, errors.New("bidder: Config.Server and Config.Network are required")
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	clients, err := framework.NewClients(c.Server, c.Workspaces)
	if err != nil {
		return nil, err
	}
	informers, err := c.Informers.OrNew(c.Server, nil, c.Workspaces)
	if err != nil {
		return nil, err
	}
	ctrl := &Controller{
		informers: informers,
		runner:    framework.NewRunner[Key]("infra_bidder", c.Workers, c.Clock),
	}
	ctrl.api = &apiClient{clients: clients, offers: informers.ComputeOffers(), deployments: informers.ManagedDeployments()}
	if err := ctrl.api.deployments.AddIndexers(cache.Indexers{indexOffer: byOffer}); err != nil {
		return nil, fmt.Errorf("add index: %w", err)
	}
	ctrl.vouches = market.NewVouches(c.Network, ctrl.Refresh)
	ctrl.reconciler = NewReconciler(&Environment{
		API: ctrl.api, Clock: c.Clock, Enqueue: func(k Key) { ctrl.runner.Queue.Add(k) },
		Warning: c.Warning, Vouches: ctrl.vouches.Of, Unreachable: c.Unreachable,
		Poller: &market.Poller[Key]{}, Parallel: parallel, AwakeSince: ctrl.runner.Awake.Since, AccountInterval: accountInterval,
	})
	ctrl.followers = Connect(ctrl.reconciler, c.Network)
	return ctrl, nil
}

// parallel implements Environment.Parallel.
func parallel(a, b func()) {
	var wg sync.WaitGroup
	wg.Go(a)
	b()
	wg.Wait()
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Run runs the controller until ctx is canceled, and waits for it to stop. Guests keep running.
// Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-bidder"))
	stop := c.followers.Start(ctx)
	defer stop()
	handler := cache.ResourceEventHandlerFuncs{AddFunc: c.added, DeleteFunc: c.changed, UpdateFunc: func(old, current any) {
		if isRelevantUpdate(old, current) {
			c.changed(current)
		}
	}}
	return c.runner.Run(ctx, &framework.Loop[Key]{
		Factories: []framework.InformerFactory{c.informers},
		Watches:   []framework.Watch{{Informer: c.api.offers, Handler: handler}, {Informer: c.api.deployments, Handler: handler}},
		Tasks:     []func(context.Context){c.vouches.Run},
		Reconcile: c.reconciler.Reconcile,
	})
}

// Shortage returns why the offer of an account has no room for that account's own guest, or "".
// It does not count the guest whose ManagedDeployment has the name in without.
func (c *Controller) Shortage(workspace, did, without string, size *socialweb.MarketRfp_Size) string {
	for _, o := range c.api.Offers(workspace) {
		if o.Status.DID == did {
			guests := c.api.Guests(Key{Workspace: workspace, Offer: o.Name})
			guests = slices.DeleteFunc(guests, func(d *v1alpha1.ManagedDeployment) bool { return d.Name == without })
			if lacking := lackingCapacity(o, size, guests); lacking != "" || Full(o, did, size, guests) == "" {
				return lacking
			}
			return fmt.Sprintf("guestsPerRequester is %d", *o.Spec.GuestsPerRequester)
		}
	}
	return ""
}

// Refresh enqueues all offers, and the requests that those offers have declined.
func (c *Controller) Refresh() {
	for _, o := range c.api.offers.GetStore().List() {
		offer := o.(*v1alpha1.ComputeOffer)
		k := Key{Workspace: framework.WorkspaceOf(offer), Offer: offer.Name}
		c.reconciler.enqueueAll(append(c.reconciler.declined.changed(k), k))
	}
}

// isNew reports whether no hosting controller has started to provision the deployment.
func isNew(d *v1alpha1.ManagedDeployment) bool {
	return d.Status.Phase == "" || d.Status.Phase == v1alpha1.DeploymentPending
}

// isRelevantUpdate reports whether an update can affect an offer or a request. It ignores the progress of a
// deployment that is still provisioning.
func isRelevantUpdate(was, is any) bool {
	before, ok := was.(*v1alpha1.ManagedDeployment)
	if !ok {
		return true
	}
	d := is.(*v1alpha1.ManagedDeployment)
	if before.UID != d.UID || before.Labels[v1alpha1.LabelOffer] != d.Labels[v1alpha1.LabelOffer] || awaitsLedger(before) != awaitsLedger(d) || before.Generation != d.Generation {
		return true
	}
	if rebuildPending(before) != rebuildPending(d) || delayReason(before) != delayReason(d) || isolationOf(before) != isolationOf(d) || !before.Status.KeptUntil.Equal(d.Status.KeptUntil) {
		return true
	}
	provisioning := isNew(d) || d.Status.Phase == v1alpha1.DeploymentProvisioning
	return before.DeletionTimestamp.IsZero() != d.DeletionTimestamp.IsZero() || !provisioning &&
		(before.Status.Phase != d.Status.Phase || before.Status.DiagnosticCode != d.Status.DiagnosticCode ||
			before.Status.ObservedGeneration != d.Status.ObservedGeneration || !slices.EqualFunc(before.Status.Guests, d.Status.Guests, sameGuest))
}

// sameGuest compares two states of a guest. It ignores the disk usage, which changes often and is
// not part of any record.
func sameGuest(a, b v1alpha1.GuestStatus) bool {
	a.DiskUsage, b.DiskUsage = nil, nil
	return equality.Semantic.DeepEqual(a, b)
}

// added handles a new offer or deployment. If provisioning of the deployment has not
// started yet, only the offer's guest count needs an update. In that case, the method enqueues only
// the offer.
func (c *Controller) added(o any) {
	if d, ok := o.(*v1alpha1.ManagedDeployment); ok && isNew(d) && !awaitsLedger(d) && d.DeletionTimestamp == nil && d.Labels[v1alpha1.LabelOffer] != "" {
		c.runner.Queue.AddWithin(Key{Workspace: framework.WorkspaceOf(d), Offer: d.Labels[v1alpha1.LabelOffer]}, countWithin)
		return
	}
	c.changed(o)
}

// changed handles a change to an object. For an offer, it enqueues the offer. For a deployment, it
// enqueues the deployment's offer and request.
func (c *Controller) changed(o any) {
	switch o := framework.LastKnown(o).(type) {
	case *v1alpha1.ComputeOffer:
		c.runner.Queue.Add(Key{Workspace: framework.WorkspaceOf(o), Offer: o.Name})
	case *v1alpha1.ManagedDeployment:
		k := Key{Workspace: framework.WorkspaceOf(o), Offer: o.Labels[v1alpha1.LabelOffer]}
		if k.Offer == "" {
			if len(o.Name) == len(market.BidKey("")) { // An operator may have recreated a rented guest's deployment.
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
			c.reconciler.DeploymentChanged(k, o)
			c.runner.Queue.Add(k)
		}
	}
}
