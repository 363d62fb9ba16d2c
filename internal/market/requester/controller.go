package requester

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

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

// DefaultWorkers is how many contracts are reconciled at once.
const DefaultWorkers = 8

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
	factories  []externalversions.SharedInformerFactory
	queue      *reconcile.Queue[Key]
	reconciler *Reconciler
	followers  *market.Followers[Key]
	prober     *prober
	workers    int
	ready      chan struct{}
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
	if c.Workers == 0 {
		c.Workers = DefaultWorkers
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
	made := &Controller{api: api, queue: reconcile.NewQueue[Key]("infra_requester", c.Clock), workers: c.Workers, ready: make(chan struct{})}
	if err := made.inform(); err != nil {
		return nil, err
	}
	wake := func(k Key) { made.queue.Add(k) }
	api.wake = wake
	made.followers = market.NewFollowers(c.Network, wake)
	dialer := pdsnet.NewDialer(c.Rules.AllowPrivate)
	made.prober = newProber(c.Clock, dialer, wake)
	made.reconciler = &Reconciler{
		API: api, Others: c.Network, Guests: visitor{api, c.Secrets, dialer}, Rules: &c.Rules, Clock: c.Clock, Follow: made.followers.Follow, Announced: made.followers.Announced, Wake: wake,
		Recorder: c.Recorder, Secrets: c.Secrets, Reachable: made.prober.reachable, AddressRefused: c.Network.AddressRefused,
	}
	return made, nil
}

// inform makes the informers, which may be of two servers.
func (c *Controller) inform() error {
	for _, of := range slices.Compact([]*reconcile.Clients{c.api.repos, c.api.contracts}) {
		seen, err := of.Seeing()
		if err != nil {
			return err
		}
		c.factories = append(c.factories, externalversions.NewSharedInformerFactoryWithOptions(seen, 0, reconcile.InformerOptions()...))
	}
	c.api.seenRepos = c.factories[0].Socialweb().V1alpha1().AtprotoRepos().Informer()
	c.api.seenContracts = c.factories[len(c.factories)-1].Socialweb().V1alpha1().ComputeContracts().Informer()
	for _, i := range []cache.SharedIndexInformer{c.api.seenRepos, c.api.seenContracts} {
		if err := i.SetWatchErrorHandlerWithContext(reconcile.WatchFailed); err != nil {
			return fmt.Errorf("informer: %w", err)
		}
	}
	return nil
}

// Ready is closed once everything was seen, so that it is at work.
func (c *Controller) Ready() <-chan struct{} { return c.ready }

// Run fulfils the contracts until ctx ends, and returns when all has ended. It can be
// called once. What is held stays held.
func (c *Controller) Run(ctx context.Context) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-requester"))
	for i, handler := range map[cache.SharedIndexInformer]cache.ResourceEventHandlerFuncs{
		c.api.seenContracts: {AddFunc: c.contract, UpdateFunc: c.changed, DeleteFunc: c.gone},
		c.api.seenRepos:     {AddFunc: func(is any) { c.repo(nil, is) }, UpdateFunc: c.repo, DeleteFunc: c.accessChanged},
	} {
		if _, err := i.AddEventHandler(handler); err != nil {
			return fmt.Errorf("event handler: %w", err)
		}
	}
	if _, err := c.api.seenContracts.AddEventHandler(c.prober.handler(ctx)); err != nil {
		return fmt.Errorf("event handler: %w", err)
	}
	defer c.prober.running.Wait()
	informing, stop := context.WithCancel(ctx)
	for _, f := range c.factories {
		f.StartWithContext(informing)
	}
	defer c.shutdown()
	defer stop()
	defer c.queue.ShutDown()
	var following sync.WaitGroup
	following.Go(func() { c.followers.Run(informing) })
	defer following.Wait()
	defer stop()
	if !cache.WaitFor(ctx, "", c.api.seenContracts.HasSyncedChecker(), c.api.seenRepos.HasSyncedChecker()) {
		return nil // it was ended before
	}
	close(c.ready)
	c.queue.Run(ctx, c.workers, c.reconciler.Reconcile)
	return nil
}

// shutdown waits for the informers.
func (c *Controller) shutdown() {
	for _, f := range c.factories {
		f.Shutdown()
	}
}

// contract looks at a ComputeContract of the informer again.
func (c *Controller) contract(o any) {
	cc := o.(*v1alpha1.ComputeContract)
	c.queue.Add(keyOfContract(cc))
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
		c.queue.Add(Key{Workspace: reconcile.WorkspaceOf(cc), Repo: cc.Status.Attempt.Repo})
	}
}

// repo looks after the records of an AtprotoRepo once it can be asked by, and at the
// contracts that may have waited for that.
func (c *Controller) repo(was, is any) {
	r := is.(*v1alpha1.AtprotoRepo)
	before, _ := was.(*v1alpha1.AtprotoRepo)
	if before != nil && NeedsAudit(before, r) {
		c.queue.Add(Key{Workspace: reconcile.WorkspaceOf(r), Repo: r.Name})
	}
	if before == nil || before.Status.Access != r.Status.Access {
		c.accessChanged(r)
	}
	if r.Status.Access != v1alpha1.AccessReadWrite ||
		before != nil && before.Status.Access == r.Status.Access && before.Spec.Default == r.Spec.Default {
		return
	}
	workspace := reconcile.WorkspaceOf(r)
	c.queue.Add(Key{Workspace: workspace, Repo: r.Name})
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
