package controller

import (
	"context"
	"errors"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/kcp/bindings"
	"socialweb.computer/infra-apiserver/internal/kcp/export"
	"socialweb.computer/infra-apiserver/internal/kcp/release"
	"socialweb.computer/infra-apiserver/internal/reconcile"
)

// DefaultWorkers is the default for Config.Workers.
const DefaultWorkers = reconcile.DefaultWorkers

// Config of a Controller.
type Config struct {
	// Server of the deployments, repositories and collections.
	Server *rest.Config
	// Contracts is the server of the ComputeContracts; nil: the same.
	Contracts *rest.Config
	// Workspaces says that the servers have a door /clusters/<workspace> for each
	// workspace, and that all are to be kept.
	Workspaces bool
	// KCP is the APIExport that the workspaces bind, beside Workspaces: the objects of one
	// that doesn't any more are kept, and nothing new is requested for them, and one whose
	// deletion waits for it is released. nil: no workspace goes.
	KCP *export.Client
	// Workers; 0: DefaultWorkers.
	Workers int
	// Recorder takes Events; nil: changes are logged only.
	Recorder events.EventRecorder
	// Clock of deadlines; nil: the real one.
	Clock clock.WithTicker
}

// Controller keeps the deployments of a server.
type Controller struct {
	informers  *informers
	reconciler *reconciler
	runner     *reconcile.Runner[Key]
	bindings   *bindings.Watcher   // nil: no workspace goes
	terminator *release.Terminator // beside bindings
}

// New makes a Controller. Nothing is asked of the server yet.
func New(c Config) (*Controller, error) {
	if c.Server == nil {
		return nil, errors.New("controller: no server")
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	deployments, err := reconcile.NewClients(c.Server, c.Workspaces)
	if err != nil {
		return nil, err
	}
	contracts := deployments
	if c.Contracts != nil {
		if contracts, err = reconcile.NewClients(c.Contracts, c.Workspaces); err != nil {
			return nil, err
		}
	}
	seen, err := newInformers(deployments, contracts)
	if err != nil {
		return nil, err
	}
	ctrl := &Controller{
		informers: seen,
		runner:    reconcile.NewRunner[Key]("infra_controller", c.Workers, c.Clock),
		reconciler: &reconciler{
			api: &calls{deployments, contracts}, cache: seen, clock: c.Clock, tell: newTeller(c.Recorder),
		},
	}
	registerMetrics()
	if c.KCP != nil {
		if err := ctrl.lookAfterWorkspaces(&c); err != nil {
			return nil, err
		}
	}
	return ctrl, nil
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Run runs the controller until ctx is canceled, and waits for it to stop. Guests keep running.
// Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-controller"))
	var tasks []func(context.Context)
	if c.bindings != nil {
		tasks = append(tasks, c.bindings.Run, c.terminator.Run)
	}
	return c.runner.Run(ctx, &reconcile.Loop[Key]{
		Factories: []reconcile.InformerFactory{c.informers.deployments, c.informers.contracts},
		Watches:   c.wake().watches(),
		Tasks:     tasks,
		Reconcile: c.reconciler.reconcile,
	})
}
