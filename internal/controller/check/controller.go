// Package check runs the checks of ComputeContracts over SSH, and reports the conditions Healthy and
// RoutesOpen, and those of the reports of the agent and of a Compose project. It writes nothing else, so a check
// cannot end a guest.
//
// A running guest has a monitor, with one goroutine for each check and each route's
// port. The reconciler starts and stops monitors, and stores their results. A new monitor has no results,
// so the stored conditions stay as they are until it has some.
//
// A failing check must not end a guest, because a new guest would usually fail in the same way, and the old one has the
// data and the evidence. Because checks use SSH, they need nothing from the host.
package check

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const fieldManager = "infra-check"

// Config configures a Controller.
type Config struct {
	// Contracts is the API server that has the ComputeContracts.
	Contracts *rest.Config
	// Workspaces makes the controller manage all workspaces.
	Workspaces bool
	// Informers are those of the process.
	Informers *framework.Informers
	// Guests is the pool that the controllers share.
	Guests *guestlogin.Guests
	// ProjectUpdated, if set, is called after an update of a Compose project has ended.
	ProjectUpdated func(*v1alpha1.ComputeContract)
}

type key = framework.ContractKey

// Controller runs the checks of a server's ComputeContracts.
type Controller struct {
	clients    *framework.Clients
	informers  *framework.Informers
	informer   cache.SharedIndexInformer
	runner     *framework.Runner[key]
	reconciler *Reconciler
}

// New returns a Controller. It does not contact the server.
func New(config Config) (*Controller, error) {
	clients, err := framework.NewClients(config.Contracts, config.Workspaces)
	if err != nil {
		return nil, err
	}
	c := &Controller{
		clients: clients, informers: config.Informers, informer: config.Informers.ComputeContracts(),
		runner: framework.NewRunner[key]("infra_check", 0, clock.RealClock{}),
	}
	c.reconciler = NewReconciler(c, monitorsWith(config.Guests, c.runner.Queue.Add, c.ReadReport), clock.RealClock{})
	c.reconciler.Updated = config.ProjectUpdated
	return c, nil
}

// ReadReport reads the report of a contract's guest over an open connection, and stores it in the background.
func (c *Controller) ReadReport(ctx context.Context, cc *v1alpha1.ComputeContract, conn Reporter) {
	k := key(cache.NewObjectName(framework.WorkspaceOf(cc), cc.Name))
	if c.reconciler.readReport(ctx, k, cc.UID, conn) {
		c.runner.Queue.Add(k)
	}
}

// Ready returns a channel that is closed when the cache has synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Run runs the controller until ctx is canceled, and waits for it to stop. Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	defer c.reconciler.stop()
	return c.runner.Run(klog.NewContext(ctx, klog.FromContext(ctx).WithName(fieldManager)), &framework.Loop[key]{
		Factories: []framework.InformerFactory{c.informers},
		Watches:   []framework.Watch{framework.OnChange(c.informer, c.changed)},
		Reconcile: c.reconciler.Reconcile,
	})
}

func (c *Controller) changed(old, current any) {
	for _, o := range []any{old, current} {
		if cc, ok := o.(*v1alpha1.ComputeContract); ok && (relevant(cc) || compute.HasReportCondition(cc)) {
			c.runner.Queue.Add(key(cache.MetaObjectToName(cc)))
			return
		}
	}
}

// relevant reports whether a contract has something to check, or a result to remove.
func relevant(c *v1alpha1.ComputeContract) bool {
	hasResult := c.Status.ChecksDigest != "" || meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionRoutesOpen) != nil
	return hasResult || len(c.Spec.Checks) > 0 || c.Annotations[v1alpha1.AnnotationRoutePorts] != ""
}

// Contract implements Environment.
func (c *Controller) Contract(k key) *v1alpha1.ComputeContract {
	return framework.Get[*v1alpha1.ComputeContract](c.informer, cache.ObjectName(k).String())
}

// UpdateStatus implements Environment.
func (c *Controller) UpdateStatus(ctx context.Context, cc *v1alpha1.ComputeContract) error {
	return c.clients.UpdateContractStatus(ctx, cc, fieldManager)
}
