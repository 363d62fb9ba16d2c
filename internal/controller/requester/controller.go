package requester

import (
	"context"
	"errors"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Config configures a Controller.
type Config struct {
	// Server is the API server that has the deployments and AtprotoRepos.
	Server *rest.Config
	// Contracts is the API server that has the ComputeContracts. It defaults to Server.
	Contracts *rest.Config
	// Workspaces makes the controller manage all workspaces, through the endpoints /clusters/<workspace>.
	Workspaces bool
	// Rules defines the bidders, prices and addresses that the installation allows.
	Rules Rules
	// Guests is the pool that the controllers share.
	Guests *guestlogin.Guests
	// Network reads the bidders' records.
	Network *market.Network
	// Secrets is the source of the guests' Secrets. It may be nil.
	Secrets Secrets
	// OwnShortage, if set, returns why an account's offer in this process has no room for that account's guest, or "".
	// It does not count the guest whose receipt has the key in without.
	OwnShortage func(workspace, did, without string, size *socialweb.MarketRfp_Size) string
	// Recorder records Events. If it is nil, changes are only logged.
	Recorder events.EventRecorder
	// Clock defaults to the real clock.
	Clock clock.WithTicker
	// Workers is the number of workers. It defaults to framework.DefaultWorkers.
	Workers int
	// Informers are those of the process. If it is nil, the controller has its own.
	Informers *framework.Informers
}

// Controller fulfills the ComputeContracts of a server.
type Controller struct {
	api        *apiClient
	informers  *framework.Informers
	runner     *framework.Runner[Key]
	reconciler *Reconciler
	followers  *market.Followers[Key]
	vouches    *market.Vouches
	prober     *prober
}

// Key identifies a ComputeContract if Name is set, or an AtprotoRepo if Repo is set.
type Key struct{ Workspace, Name, Repo string }

// GetKind returns the kind of the object, for logging.
func (k Key) GetKind() string {
	if k.Repo != "" {
		return "AtprotoRepo"
	}
	return "ComputeContract"
}

// GetNamespace returns the workspace, which takes the place of a namespace in logs.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName implements klog.KMetadata.
func (k Key) GetName() string { return k.Name + k.Repo }

// New returns a Controller. It does not contact the server.
func New(c Config) (*Controller, error) {
	if c.Server == nil || c.Network == nil {
		return nil, errors.New("requester: Config.Server and Config.Network are required")
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.Secrets == nil {
		c.Secrets = noSecrets{}
	}
	api := &apiClient{written: newWriteTracker(), bindings: newBindingCache(c.Clock)}
	var err error
	if api.repos, err = framework.NewClients(c.Server, c.Workspaces); err != nil {
		return nil, err
	}
	api.contracts = api.repos
	if c.Contracts != nil {
		if api.contracts, err = framework.NewClients(c.Contracts, c.Workspaces); err != nil {
			return nil, err
		}
	}
	RegisterMetrics()
	ctrl := &Controller{api: api, runner: framework.NewRunner[Key]("infra_requester", c.Workers, c.Clock)}
	if ctrl.informers, err = c.Informers.OrNew(c.Server, c.Contracts, c.Workspaces); err != nil {
		return nil, err
	}
	api.repoInformer, api.contractInformer = ctrl.informers.AtprotoRepos(), ctrl.informers.ComputeContracts()
	enqueue := func(k Key) { ctrl.runner.Queue.Add(k) }
	api.enqueue = enqueue
	ctrl.vouches = market.NewVouches(c.Network, ctrl.enqueueUnheld)
	ctrl.prober = newProber(c.Clock, pdsnet.NewDialer(c.Rules.AllowPrivate), enqueue)
	ctrl.reconciler = NewReconciler(&Environment{
		API: api, Guests: sshGuests{api, c.Guests, c.Secrets}, HasPeers: api.hasPeers, Rules: &c.Rules, Clock: c.Clock, Enqueue: enqueue,
		Recorder: c.Recorder, Secrets: c.Secrets, Reachable: ctrl.prober.reachable, Vouches: ctrl.vouches.Of,
		Poller: &market.Poller[Key]{}, Maintenance: ctrl.prober.maintenance, Failure: ctrl.prober.failure, AwakeSince: ctrl.runner.Awake.Since,
		OwnShortage: c.OwnShortage, Predecessor: api.predecessor,
	})
	ctrl.followers = Connect(ctrl.reconciler, c.Network)
	return ctrl, nil
}

// Connect makes r read and follow other accounts through a network. The caller must run the result.
func Connect(r *Reconciler, network *market.Network) *market.Followers[Key] {
	followers := market.NewFollowers(network, r.Enqueue)
	r.Remote, r.Directory, r.AddressRefused = network, network, network.AddressRefused
	r.Follow, r.Announced = followers.Follow, followers.Announced
	return followers
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Bidders returns the current value of Rules.Bidders.
func (c *Controller) Bidders() []string { return c.reconciler.rules().Bidders }

// SetBidders replaces Rules.Bidders. It may be called while the controller runs, and does not end
// any guest.
func (c *Controller) SetBidders(bidders []string) {
	rules := *c.reconciler.Rules
	rules.Bidders = bidders
	c.reconciler.changedRules.Store(&rules)
	c.enqueueUnheld()
}

// Run runs the controller until ctx is canceled, and waits for it to stop. Guests keep running.
// Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-requester"))
	defer c.prober.running.Wait()
	// The next leader counts again.
	defer orphanedGuests.Set(0)
	defer abandonedGuests.Set(0)
	return c.runner.Run(ctx, &framework.Loop[Key]{
		Factories: []framework.InformerFactory{c.informers},
		Watches: []framework.Watch{
			{Informer: c.api.contractInformer, Handler: cache.ResourceEventHandlerFuncs{AddFunc: c.enqueueContract, UpdateFunc: c.contractChanged, DeleteFunc: c.contractDeleted}},
			{Informer: c.api.contractInformer, Handler: c.prober.handler(ctx)},
			{Informer: c.api.repoInformer, Handler: cache.ResourceEventHandlerFuncs{
				AddFunc: func(o any) { c.repoChanged(nil, o) }, UpdateFunc: c.repoChanged, DeleteFunc: c.accessChanged,
			}},
		},
		Tasks:     []func(context.Context){c.followers.Run, c.vouches.Run},
		Reconcile: c.reconciler.Reconcile,
	})
}

// enqueueContract enqueues a ComputeContract from the informer.
func (c *Controller) enqueueContract(o any) {
	cc := o.(*v1alpha1.ComputeContract)
	c.runner.Queue.Add(keyOfContract(cc))
}

// enqueueUnheld enqueues the contracts that are still looking for a bidder.
func (c *Controller) enqueueUnheld() {
	for _, o := range c.api.contractInformer.GetStore().List() {
		if phase := o.(*v1alpha1.ComputeContract).Status.Phase; phase == v1alpha1.ComputePending || phase == v1alpha1.ComputeRequesting {
			c.enqueueContract(o)
		}
	}
}

func keyOfContract(cc *v1alpha1.ComputeContract) Key {
	return Key{Workspace: framework.WorkspaceOf(cc), Name: cc.Name}
}

// contractChanged enqueues a ComputeContract unless the update is this controller's own write, or
// only reports the progress of a transfer.
func (c *Controller) contractChanged(was, is any) {
	cc := is.(*v1alpha1.ComputeContract)
	if !framework.OnlyProgressChanged(was.(*v1alpha1.ComputeContract), cc) && c.api.written.isNew(keyOfContract(cc), cc.ResourceVersion) {
		c.enqueueContract(cc)
	}
}

// contractDeleted enqueues a deleted ComputeContract. If the contract was force-deleted before it
// finished, its award may be left behind. In that case, contractDeleted also enqueues the
// contract's account, whose reconciler handles such awards.
func (c *Controller) contractDeleted(o any) {
	cc := framework.LastKnown(o).(*v1alpha1.ComputeContract)
	c.enqueueContract(cc)
	if !cc.Status.Phase.Finished() && cc.Status.Attempt != nil {
		c.runner.Queue.Add(Key{Workspace: framework.WorkspaceOf(cc), Repo: cc.Status.Attempt.Repo})
	}
}

// repoChanged enqueues an AtprotoRepo in two cases: the AtprotoRepo has become writable, or its
// records must be checked (see NeedsAudit). It also enqueues the Pending contracts that may be
// waiting for the AtprotoRepo.
func (c *Controller) repoChanged(was, is any) {
	r := is.(*v1alpha1.AtprotoRepo)
	before, _ := was.(*v1alpha1.AtprotoRepo)
	if before != nil && NeedsAudit(before, r) {
		c.runner.Queue.Add(Key{Workspace: framework.WorkspaceOf(r), Repo: r.Name})
	}
	if before == nil || before.Status.Access != r.Status.Access {
		c.accessChanged(r)
	}
	if r.Status.Access != v1alpha1.AccessReadWrite ||
		before != nil && before.Status.Access == r.Status.Access && before.Spec.Default == r.Spec.Default {
		return
	}
	workspace := framework.WorkspaceOf(r)
	c.runner.Queue.Add(Key{Workspace: workspace, Repo: r.Name})
	for _, cc := range framework.ByIndex[*v1alpha1.ComputeContract](c.api.contractInformer, cache.NamespaceIndex, workspace) {
		if cc.Status.Phase == v1alpha1.ComputePending {
			c.enqueueContract(cc)
		}
	}
}
