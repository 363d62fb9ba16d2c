// Package delivery keeps the SSH keys, the Secret, the connections and the list of peers of running guests current.
//
// Each of the four is an item with its own condition on the ComputeContract, so that a failure of one does
// not delay the others. Except for the list of peers, the controller remembers only in memory what it has
// delivered. After a restart, it asks each guest that has an item.
package delivery

import (
	"cmp"
	"context"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	fieldManager = "infra-delivery"
	// workers is large, so that guests which do not answer rarely delay a revocation in another guest.
	workers = 32
)

// Secrets reads the Secrets of guests. Its errors contain no data.
type Secrets interface {
	Secret(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (map[string][]byte, error)
}

// Config configures a Controller.
type Config struct {
	// Contracts is the API server that has the ComputeContracts.
	Contracts *rest.Config
	// Informers are those of the process.
	Informers *framework.Informers
	// Workspaces makes the controller manage all workspaces.
	Workspaces bool
	// Guests is the pool that the controllers share.
	Guests *guestlogin.Guests
	// Secrets is nil if the installation has none.
	Secrets Secrets
	// Bidders returns the installation's current bidders.
	Bidders func() []string
	// SecretDelivered, if set, is called after a guest has received a new version of its Secret.
	SecretDelivered func(*v1alpha1.ComputeContract)
}

type key = framework.ContractKey

// Controller delivers changes to the guests of a server's ComputeContracts.
type Controller struct {
	clients                      *framework.Clients
	guests                       *guestlogin.Guests
	activity                     *framework.Activity
	informers                    *framework.Informers
	infras, ephemeral, contracts cache.SharedIndexInformer
	runner                       *framework.Runner[key]
	reconciler                   *Reconciler
}

// New returns a Controller. It does not contact the server.
func New(config Config) (*Controller, error) {
	clients, err := framework.NewClients(config.Contracts, config.Workspaces)
	if err != nil {
		return nil, err
	}
	informers := config.Informers
	c := &Controller{
		clients: clients, guests: config.Guests, activity: &framework.Activity{Clock: clock.RealClock{}},
		informers: informers, infras: informers.Infras(), ephemeral: informers.EphemeralInfras(), contracts: informers.ComputeContracts(),
		runner: framework.NewRunner[key]("infra_delivery", workers, clock.RealClock{}),
	}
	c.reconciler = NewReconciler(c, config.Secrets, config.Bidders, clock.RealClock{})
	c.reconciler.secretDelivered = config.SecretDelivered
	return c, nil
}

// Ready returns a channel that is closed when the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Run runs the controller until ctx is canceled, and waits for it to stop. Call it only once.
func (c *Controller) Run(ctx context.Context) error {
	return c.runner.Run(klog.NewContext(ctx, klog.FromContext(ctx).WithName(fieldManager)), &framework.Loop[key]{
		Factories: []framework.InformerFactory{c.informers},
		Watches: []framework.Watch{
			framework.OnChange(c.infras, c.deploymentChanged),
			framework.OnChange(c.ephemeral, c.deploymentChanged),
			framework.OnChange(c.contracts, c.contractChanged),
		},
		Reconcile: c.reconciler.Reconcile,
	})
}

func (c *Controller) deploymentChanged(old, current any) {
	switch was, is := asDeployment(old), asDeployment(current); {
	case is == nil:
	case was == nil || was.Generation != is.Generation || len(is.Spec.Connections) > 0:
		c.enqueueGuests(is)
	}
}

func (c *Controller) contractChanged(old, current any) {
	was, _ := old.(*v1alpha1.ComputeContract)
	is, _ := current.(*v1alpha1.ComputeContract)
	if was != nil && is != nil && framework.OnlyProgressChanged(was, is) {
		return
	}
	c.enqueuePeers(was, is)
	cc := cmp.Or(is, was)
	c.runner.Queue.Add(key(cache.MetaObjectToName(cc)))
	if d := c.Deployment(cc); d != nil && len(d.Spec.Connections) > 0 {
		c.enqueueGuests(d)
	}
}

func (c *Controller) enqueueGuests(d *lifecycle.Deployment) {
	for _, cc := range c.Guests(d) {
		c.runner.Queue.Add(key(cache.MetaObjectToName(cc)))
	}
}

func asDeployment(o any) *lifecycle.Deployment {
	switch o := o.(type) {
	case *v1alpha1.Infra:
		return lifecycle.FromInfra(o)
	case *v1alpha1.EphemeralInfra:
		return lifecycle.FromEphemeralInfra(o)
	}
	return nil
}

// Contract implements Environment.
func (c *Controller) Contract(k key) *v1alpha1.ComputeContract {
	return framework.Get[*v1alpha1.ComputeContract](c.contracts, cache.ObjectName(k).String())
}

// Deployment implements Environment.
func (c *Controller) Deployment(cc *v1alpha1.ComputeContract) *lifecycle.Deployment {
	owner := lifecycle.OwnerOf(cc)
	if owner == nil {
		return nil
	}
	for _, informer := range []cache.SharedIndexInformer{c.infras, c.ephemeral} {
		if d := asDeployment(framework.Get[any](informer, cache.NewObjectName(cc.Namespace, owner.Name).String())); d != nil && d.Owns(cc) {
			return d
		}
	}
	return nil
}

// Guests implements Environment.
func (c *Controller) Guests(d *lifecycle.Deployment) []*v1alpha1.ComputeContract {
	return framework.OwnedBy(c.contracts, d.Namespace, d.UID)
}

// UpdateStatus implements Environment.
func (c *Controller) UpdateStatus(ctx context.Context, cc *v1alpha1.ComputeContract) error {
	return c.clients.UpdateContractStatus(ctx, cc, fieldManager)
}

// Borrow implements Environment.
func (c *Controller) Borrow(ctx context.Context, cc *v1alpha1.ComputeContract) (_ Agent, release func(), _ error) {
	return c.guests.Borrow(ctx, cc)
}
