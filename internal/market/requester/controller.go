package requester

import (
	"context"
	"errors"
	"slices"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/informers/externalversions"
)

// Config of a Controller.
type Config struct {
	// Server of the deployments and AtprotoRepos.
	Server *rest.Config
	// Contracts is the server of the ComputeContracts; nil: the same.
	Contracts *rest.Config
	// Workspaces says that the servers have a door /clusters/<workspace> for each workspace,
	// and that all are to be kept.
	Workspaces bool
	// Rules of the installation.
	Rules Rules
	// Network reaches the bidders.
	Network *market.Network
	// Secrets that guests get; nil: none.
	Secrets Secrets
	// Recorder of Events; nil: none are told.
	Recorder events.EventRecorder
	// Clock of deadlines; nil: the real one.
	Clock clock.WithTicker
	// Workers; 0: DefaultWorkers.
	Workers int
}

// Controller fulfils the ComputeContracts of a server.
type Controller struct {
	api        *calls
	factories  []reconcile.InformerFactory
	runner     *reconcile.Runner[Key]
	reconciler *Reconciler
	followers  *market.Followers[Key]
	prober     *prober
}

// Key names a ComputeContract, or an AtprotoRepo whose records of the market are looked
// after.
type Key struct{ Workspace, Name, Repo string }

// GetKind is for the queue.
func (k Key) GetKind() string {
	if k.Repo != "" {
		return "AtprotoRepo"
	}
	return "ComputeContract"
}

// GetNamespace makes a Key an object to klog: the workspace stands where a namespace does.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName makes a Key an object to klog.
func (k Key) GetName() string { return k.Name + k.Repo }

// New makes a Controller. Nothing is asked yet.
func New(c Config) (*Controller, error) {
	if c.Server == nil || c.Network == nil {
		return nil, errors.New("requester: no server, or no network")
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.Secrets == nil {
		c.Secrets = noSecrets{}
	}
	api := &calls{written: newWritten(), bindings: newBindings(c.Clock)}
	var err error
	if api.repos, err = reconcile.NewClients(c.Server, c.Workspaces); err != nil {
		return nil, err
	}
	api.contracts = api.repos
	if c.Contracts != nil {
		if api.contracts, err = reconcile.NewClients(c.Contracts, c.Workspaces); err != nil {
			return nil, err
		}
	}
	RegisterMetrics()
	ctrl := &Controller{api: api, runner: reconcile.NewRunner[Key]("infra_requester", c.Workers, c.Clock)}
	if err := ctrl.inform(); err != nil {
		return nil, err
	}
	enqueue := func(k Key) { ctrl.runner.Queue.Add(k) }
	api.wake = enqueue
	ctrl.followers = market.NewFollowers(c.Network, enqueue)
	dialer := pdsnet.NewDialer(c.Rules.AllowPrivate)
	ctrl.prober = newProber(c.Clock, dialer, enqueue)
	ctrl.reconciler = NewReconciler(&Environment{
		API: api, Others: c.Network, Guests: visitor{api, c.Secrets, dialer}, Rules: &c.Rules, Clock: c.Clock, Follow: ctrl.followers.Follow, Announced: ctrl.followers.Announced, Wake: enqueue,
		Recorder: c.Recorder, Secrets: c.Secrets, Reachable: ctrl.prober.reachable, AddressRefused: c.Network.AddressRefused,
	})
	return ctrl, nil
}

// inform makes the informers, which may be of two servers.
func (c *Controller) inform() error {
	var factories []externalversions.SharedInformerFactory
	for _, of := range slices.Compact([]*reconcile.Clients{c.api.repos, c.api.contracts}) {
		seen, err := of.Seeing()
		if err != nil {
			return err
		}
		factory := externalversions.NewSharedInformerFactoryWithOptions(seen, 0, reconcile.InformerOptions()...)
		factories, c.factories = append(factories, factory), append(c.factories, factory)
	}
	c.api.seenRepos = factories[0].Socialweb().V1alpha1().AtprotoRepos().Informer()
	c.api.seenContracts = factories[len(factories)-1].Socialweb().V1alpha1().ComputeContracts().Informer()
	return nil
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Run runs the controller until ctx is canceled, and waits for it to stop. Guests keep running.
// Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-requester"))
	defer c.prober.running.Wait()
	return c.runner.Run(ctx, &reconcile.Loop[Key]{
		Factories: c.factories,
		Watches: []reconcile.Watch{
			{Informer: c.api.seenContracts, Handler: cache.ResourceEventHandlerFuncs{AddFunc: c.contract, UpdateFunc: c.changed, DeleteFunc: c.gone}},
			{Informer: c.api.seenContracts, Handler: c.prober.handler(ctx)},
			{Informer: c.api.seenRepos, Handler: cache.ResourceEventHandlerFuncs{
				AddFunc: func(o any) { c.repo(nil, o) }, UpdateFunc: c.repo, DeleteFunc: c.accessChanged,
			}},
		},
		Tasks:     []func(context.Context){c.followers.Run},
		Reconcile: c.reconciler.Reconcile,
	})
}

// contract looks at a ComputeContract of the informer again.
func (c *Controller) contract(o any) {
	cc := o.(*v1alpha1.ComputeContract)
	c.runner.Queue.Add(keyOfContract(cc))
}

func keyOfContract(cc *v1alpha1.ComputeContract) Key {
	return Key{Workspace: reconcile.WorkspaceOf(cc), Name: cc.Name}
}

// changed looks at a ComputeContract again that somebody else has changed.
func (c *Controller) changed(_, is any) {
	if cc := is.(*v1alpha1.ComputeContract); c.api.written.tells(keyOfContract(cc), cc.ResourceVersion) {
		c.contract(cc)
	}
}

// gone is a ComputeContract that isn't there any more. One that was taken away by force has
// left an award behind.
func (c *Controller) gone(o any) {
	if last, ok := o.(cache.DeletedFinalStateUnknown); ok {
		o = last.Obj
	}
	c.contract(o)
	if cc := o.(*v1alpha1.ComputeContract); !cc.Status.Phase.Finished() && cc.Status.Attempt != nil {
		c.runner.Queue.Add(Key{Workspace: reconcile.WorkspaceOf(cc), Repo: cc.Status.Attempt.Repo})
	}
}

// repo looks after the records of an AtprotoRepo once it can be asked by, and at the
// contracts that may have waited for that.
func (c *Controller) repo(was, is any) {
	r := is.(*v1alpha1.AtprotoRepo)
	before, _ := was.(*v1alpha1.AtprotoRepo)
	if before != nil && NeedsAudit(before, r) {
		c.runner.Queue.Add(Key{Workspace: reconcile.WorkspaceOf(r), Repo: r.Name})
	}
	if before == nil || before.Status.Access != r.Status.Access {
		c.accessChanged(r)
	}
	if r.Status.Access != v1alpha1.AccessReadWrite ||
		before != nil && before.Status.Access == r.Status.Access && before.Spec.Default == r.Spec.Default {
		return
	}
	workspace := reconcile.WorkspaceOf(r)
	c.runner.Queue.Add(Key{Workspace: workspace, Repo: r.Name})
	waiting, err := c.api.seenContracts.GetIndexer().ByIndex(cache.NamespaceIndex, workspace)
	if err != nil {
		return // there is such an index
	}
	for _, o := range waiting {
		if o.(*v1alpha1.ComputeContract).Status.Phase == v1alpha1.ComputePending {
			c.contract(o)
		}
	}
}
