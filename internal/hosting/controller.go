package hosting

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/hosting/provider"
	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/pkg/generated/hosting/informers/externalversions"
)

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
	runner     *reconcile.Runner[Key]
	orphans    *orphans
	suspects   *reconcile.Queue[hosted] // may have become orphans, or ceased to be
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
		runner:  reconcile.NewRunner[Key]("infra_hosting", c.Workers, c.Clock),
	}
	ctrl.informer = ctrl.factory.Hosting().V1alpha1().ManagedDeployments().Informer()
	ctrl.reconciler = NewReconciler(&calls{clients}, ctrl.cached, ctrl.keys, c.Providers, c.Host, c.Clock)
	RegisterMetrics()
	ctrl.orphans = &orphans{cached: ctrl.cached, providers: c.Providers, known: sets.New[hosted]()}
	ctrl.suspects = reconcile.NewQueue[hosted]("infra_hosting_orphans", c.Clock)
	return ctrl, nil
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// listen to the providers until stop is called.
func (c *Controller) listen() (stop func()) {
	var stops []func()
	for name, p := range c.reconciler.providers {
		stops = append(stops, p.Notify(func(r provider.Ref) {
			k := Key{r.Workspace, r.Name}
			c.runner.Queue.Add(k)
			c.suspects.Add(hosted{k, name, r})
		}))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// Run runs the controller until ctx is canceled, and waits for it to stop. Guests keep running.
// Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-hosting"))
	defer c.suspects.ShutDown()
	return c.runner.Run(ctx, &reconcile.Loop[Key]{
		Factories: []reconcile.InformerFactory{c.factory},
		Watches:   []reconcile.Watch{reconcile.OnChange(c.informer, c.changed)},
		Setup:     c.listen,
		Tasks:     []func(context.Context){func(ctx context.Context) { c.suspects.Run(ctx, 1, c.orphans.check) }},
		Reconcile: c.reconciler.Reconcile,
	})
}
