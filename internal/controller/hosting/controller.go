package hosting

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Config configures a Controller.
type Config struct {
	// Server is the API server that has the ManagedDeployments.
	Server *rest.Config
	// Workspaces makes the controller manage all workspaces, through the endpoints /clusters/<workspace>.
	Workspaces bool
	// Providers maps spec.provider to an implementation. Deployments with other providers are left to
	// other controllers.
	Providers map[string]provider.Provider
	// Host identifies this machine, or the disk that holds the guests. It must be unique, and stable
	// across restarts.
	Host string
	// Handle returns the verified handle of an account for the log, or "". It may be nil.
	Handle func(ctx context.Context, did string) string
	// Clock is used for everything except leases. It defaults to the real clock.
	Clock clock.WithTicker
	// Workers is the number of workers. It defaults to framework.DefaultWorkers.
	Workers int
	// Informers are those of the process. If it is nil, the controller has its own.
	Informers *framework.Informers
}

// Controller reconciles the ManagedDeployments of a server.
type Controller struct {
	informers   *framework.Informers
	informer    cache.SharedIndexInformer
	reconciler  *Reconciler
	runner      *framework.Runner[Key]
	orphans     *orphanReconciler
	orphanQueue *framework.Queue[hostedKey] // guests whose orphan status may have changed
	usageQueue  *framework.Queue[Key]       // deployments whose disks are measured
	pools       *poolController
	kept        *keptController
	health      *healthController
}

// New returns a Controller. It does not contact the server.
func New(c Config) (*Controller, error) {
	switch {
	case c.Server == nil:
		return nil, errors.New("hosting: Config.Server is required")
	case c.Host == "":
		return nil, errors.New("hosting: Config.Host is required to identify the disk that holds the guests")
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
		runner:    framework.NewRunner[Key]("infra_hosting", c.Workers, c.Clock),
	}
	ctrl.informer = informers.ManagedDeployments()
	ctrl.reconciler = NewReconciler(&apiClient{clients}, ctrl.cached, ctrl.keys, c.Providers, c.Host, c.Clock)
	ctrl.reconciler.guestLog.handle = c.Handle
	ctrl.usageQueue = framework.NewQueue[Key]("infra_hosting_disk_usage", c.Clock)
	RegisterMetrics()
	ctrl.orphans = &orphanReconciler{cached: ctrl.cached, providers: c.Providers, known: sets.New[hostedKey]()}
	ctrl.orphanQueue = framework.NewQueue[hostedKey]("infra_hosting_orphans", c.Clock)
	offers := informers.ComputeOffers()
	if ctrl.pools, err = newPoolController(&c, clients, offers, ctrl.informer); err != nil {
		return nil, err
	}
	if ctrl.kept, err = newKeptController(&c, clients, offers); err != nil {
		return nil, err
	}
	if ctrl.health, err = newHealthController(&c, ctrl.pools.reconciler, offers); err != nil {
		return nil, err
	}
	return ctrl, nil
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// watchProviders starts to enqueue a deployment whenever its provider reports a change. It returns
// a function that stops the watch. Call watchProviders before the first reconcile, so that no
// change is missed.
func (c *Controller) watchProviders() (stop func()) {
	var stops []func()
	for name, p := range c.reconciler.providers {
		stops = append(stops, p.Notify(func(r provider.Ref) {
			k := Key{r.Workspace, r.Name}
			c.runner.Queue.Add(k)
			c.orphanQueue.Add(hostedKey{k, name, r})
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
	defer c.reconciler.guestLog.pending.Wait()
	defer orphanCount.Set(0) // The next leader counts again.
	defer c.orphanQueue.ShutDown()
	defer c.usageQueue.ShutDown()
	defer c.pools.queue.ShutDown()
	defer c.kept.queue.ShutDown()
	defer c.health.queue.ShutDown()
	return c.runner.Run(ctx, &framework.Loop[Key]{
		Factories: []framework.InformerFactory{c.informers},
		Watches:   []framework.Watch{framework.OnChange(c.informer, c.changed)},
		Setup:     c.watchProviders,
		Tasks: []func(context.Context){
			func(ctx context.Context) { c.orphanQueue.Run(ctx, 1, c.orphans.Reconcile) },
			func(ctx context.Context) { c.usageQueue.Run(ctx, 1, c.reconciler.reconcileUsage) },
			c.pools.run, c.kept.run, c.health.run,
		},
		Reconcile: c.reconciler.Reconcile,
	})
}
