package hosting

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/hosting/provider"
	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/pkg/generated/hosting/informers/externalversions"
)

// DefaultWorkers is how many deployments are reconciled at once.
const DefaultWorkers = 8

// Config of a Controller.
type Config struct {
	// Server of the ManagedDeployments.
	Server *rest.Config
	// Workspaces says that the server has a door /clusters/<workspace> for each workspace,
	// and that all are to be kept.
	Workspaces bool
	// Providers by the name that ManagedDeployments call them by. Those of others are left
	// to other controllers.
	Providers map[string]provider.Provider
	// Host is the name of this machine, or of the disk that the guests are on: the same
	// after each start, and no other controller's.
	Host string
	// Clock of everything but leases; nil: the real one.
	Clock clock.WithTicker
	// Workers; 0: DefaultWorkers.
	Workers int
}

// Controller keeps the ManagedDeployments of a server.
type Controller struct {
	factory    externalversions.SharedInformerFactory
	informer   cache.SharedIndexInformer
	reconciler *Reconciler
	queue      *reconcile.Queue[Key]
	orphans    *orphans
	suspects   *reconcile.Queue[hosted] // may have become orphans, or ceased to be
	workers    int
	ready      chan struct{}
}

// New makes a Controller. Nothing is asked of the server yet.
func New(c Config) (*Controller, error) {
	switch {
	case c.Server == nil:
		return nil, errors.New("hosting: no server")
	case c.Host == "":
		return nil, errors.New("hosting: no host: guests on its disk are known by its name")
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.Workers == 0 {
		c.Workers = DefaultWorkers
	}
	clients, err := reconcile.NewClients(c.Server, c.Workspaces)
	if err != nil {
		return nil, err
	}
	seen, err := clients.SeeingHosting()
	if err != nil {
		return nil, err
	}
	made := &Controller{
		factory: externalversions.NewSharedInformerFactoryWithOptions(seen, 0, reconcile.HostingInformerOptions()...),
		queue:   reconcile.NewQueue[Key]("infra_hosting", c.Clock), workers: c.Workers, ready: make(chan struct{}),
	}
	made.informer = made.factory.Hosting().V1alpha1().ManagedDeployments().Informer()
	if err := made.informer.SetWatchErrorHandlerWithContext(reconcile.WatchFailed); err != nil {
		return nil, fmt.Errorf("informer: %w", err)
	}
	made.reconciler = NewReconciler(&calls{clients}, made.cached, made.keys, c.Providers, c.Host, c.Clock)
	RegisterMetrics()
	made.orphans = &orphans{cached: made.cached, providers: c.Providers, known: sets.New[hosted]()}
	made.suspects = reconcile.NewQueue[hosted]("infra_hosting_orphans", c.Clock)
	return made, nil
}

// Ready is closed once everything was seen, so that it is at work.
func (c *Controller) Ready() <-chan struct{} { return c.ready }

// listen to the providers until stop is called.
func (c *Controller) listen() (stop func()) {
	var stops []func()
	for name, p := range c.reconciler.providers {
		stops = append(stops, p.Notify(func(r provider.Ref) {
			k := Key{r.Workspace, r.Name}
			c.queue.Add(k)
			c.suspects.Add(hosted{k, name, r})
		}))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// Run keeps the deployments until ctx ends, and returns when all has ended. It can be called
// once. Guests go on.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-hosting"))
	if _, err := c.informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(is any) { c.changed(nil, is) },
		UpdateFunc: c.changed,
		DeleteFunc: func(was any) { c.changed(was, nil) },
	}); err != nil {
		return fmt.Errorf("event handler: %w", err)
	}
	informing, stop := context.WithCancel(ctx)
	c.factory.StartWithContext(informing)
	defer c.factory.Shutdown()
	defer stop()
	defer c.queue.ShutDown()
	defer c.suspects.ShutDown()
	if !cache.WaitFor(ctx, "", c.informer.HasSyncedChecker()) {
		return nil // it was ended before
	}
	defer c.listen()() // before the first look: what changes after it is told
	close(c.ready)
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() { c.suspects.Run(ctx, 1, c.orphans.check) })
	c.queue.Run(ctx, c.workers, c.reconciler.Reconcile)
	return nil
}
