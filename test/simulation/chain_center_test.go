package simulation

import (
	"context"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/provider/fake"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/registry/hosting/manageddeployment"
)

type managed = hostingv1.ManagedDeployment

// center simulates a host's installation. It consists of a store, a provider, the bidder
// and the hosting controller. It implements bidder.API and hosting.API.
type center struct {
	*chain
	pds                     *pds
	offer                   *hostingv1.ComputeOffer
	deployments             table[managed, *managed]
	volume                  *volume
	bidder, hosting, keeper *process
	bids                    *bidder.Reconciler
	dumps                   []centerDump
}

type centerDump struct {
	offer       *hostingv1.ComputeOffer
	deployments map[string]*managed
	number      int
}

func (c *chain) addCenter(name string) { c.addCenterOf(c.newPDS(name), name) }

// addCenterOf adds a host that offers guests in the name of an existing account.
func (c *chain) addCenterOf(account *pds, name string) *center {
	h := &center{chain: c, pds: account, bidder: c.newProcess(name + " bidder"), hosting: c.newProcess(name + " hosting")}
	h.keeper = c.newProcess(name + " keeper")
	h.volume = &volume{Provider: &fake.Provider{Own: true, Clock: skewed{world: c.world}}, center: h, disks: map[string]*disk{}, kept: map[string]*disk{}}
	h.deployments = table[managed, *managed]{c, manageddeployment.Kind(), nil, h.deploymentChanged}
	c.centers = append(c.centers, h)
	h.install()
	return h
}

// install sets up the installation with an empty store and a new ComputeOffer.
func (h *center) install() {
	h.note("%s starts with an empty store", short(h.pds.did))
	h.deployments.items = map[string]*managed{}
	h.offer = &hostingv1.ComputeOffer{
		ObjectMeta: metav1.ObjectMeta{Name: offerKey.Offer, UID: h.uid(), Generation: 1, ResourceVersion: h.version(), CreationTimestamp: metav1.NewTime(h.now)},
		Spec: hostingv1.ComputeOfferSpec{
			RepoRef: hostingv1.RepoReference{Name: repo}, Provider: "model", Images: []hostingv1.OfferedImage{{Name: "debian", Source: "x"}},
			Requesters: []string{h.alice.did}, GuestsPerRequester: new(int32(100)),
		},
	}
	scheme.Default(h.offer)
	h.restart()
}

func (h *center) backUp() centerDump {
	h.dumps = append(h.dumps, centerDump{h.offer, maps.Clone(h.deployments.items), len(h.dumps)})
	return h.dumps[len(h.dumps)-1]
}

func (h *center) restore(dump centerDump) {
	h.note("store of %s is restored to backup %d", short(h.pds.did), dump.number)
	h.offer, h.deployments.items = dump.offer, maps.Clone(dump.deployments)
	h.noteEvictions()
	h.restart()
}

func (h *center) restart() {
	h.note("%s restarts", short(h.pds.did))
	following := false
	h.bids = bidder.NewReconciler(&bidder.Environment{
		API: h, Remote: &network{world: h.world, places: map[string]place{}}, Clock: skewed{world: h.world}, Enqueue: func(k bidder.Key) { h.bidder.enqueue(k) },
		Poller: &market.Poller[bidder.Key]{},
		Follow: func(bidder.Key, []string) {
			if !following {
				following = true
				h.resyncRequester()
			}
		},
	})
	if h.internet != nil {
		h.internet.connectBidder(h)
	}
	launch(h.bidder, h.bids.Reconcile)
	keys := func(yield func(hosting.Key) bool) {
		for _, d := range sortedValues(h.deployments.items) {
			if !yield(hosting.Key{Workspace: workspace, Name: d.Name}) {
				return
			}
		}
	}
	cached := func(k hosting.Key) *managed { return h.deployments.items[k.Name] }
	launch(h.hosting, hosting.NewReconciler(h, cached, keys, map[string]provider.Provider{"model": h.volume}, "node", skewed{world: h.world}).Reconcile)
	launch(h.keeper, (&hosting.KeptReconciler{
		Offers: func() []*hostingv1.ComputeOffer { return h.Offers(workspace) }, UpdateOffer: h.UpdateOffer,
		Providers: map[string]provider.Provider{"model": h.volume}, Host: "node", Clock: skewed{world: h.world},
	}).Reconcile)
	h.keeper.enqueue(hosting.KeptKey("model"))
	h.bidder.enqueue(offerKey)
	for _, d := range h.deployments.items {
		h.deploymentChanged(d)
	}
}

func (h *center) resyncRequester() {
	h.bidder.enqueue(bidder.Key{Workspace: workspace, Offer: offerKey.Offer, Requester: h.alice.did})
}

func (h *center) deploymentChanged(d *managed) {
	h.hosting.enqueue(hosting.Key{Workspace: workspace, Name: d.Name})
	if h.deployments.items[d.Name] == nil {
		h.keeper.enqueue(hosting.KeptKey("model"))
	}
	if rfpOf(d) == "" {
		h.resyncRequester()
		return
	}
	h.bids.DeploymentChanged(requestKey(rfpOf(d)), d)
	h.bidder.enqueue(offerKey)
	h.bidder.enqueue(requestKey(rfpOf(d)))
}

// hideVolume simulates a provider whose volume is not mounted. It restarts the controllers, which
// then find the provider's directory empty.
func (h *center) hideVolume() {
	h.note("the volume of %s is not mounted", short(h.pds.did))
	h.volume.hidden = true
	h.restart()
}

// rebuild simulates `kubectl infra rebuild`. It rebuilds a guest's ManagedDeployment if
// that object is missing, or is older than the provider's ledger.
func (h *center) rebuild() {
	for _, g := range sortedValues(h.volume.disks) {
		switch d := h.deployments.items[g.ref.Name]; {
		case d == nil:
			h.note("operator rebuilds %s", g)
			h.must(h.Create(direct, workspace, market.Placeholder(g.ref.Name, g.ref.Identity, g.ref.Tenant, "model", "")))
		case d.Status.DiagnosticCode == provider.CodeLedgerAhead && d.Annotations[hostingv1.AnnotationRebuild] == "":
			h.must(h.deployments.patch(direct, d, func(d *managed) { metav1.SetMetaDataAnnotation(&d.ObjectMeta, hostingv1.AnnotationRebuild, "true") }))
		}
	}
}

func (h *center) Offer(bidder.Key) *hostingv1.ComputeOffer { return h.offer }

func (h *center) Offers(string) []*hostingv1.ComputeOffer { return []*hostingv1.ComputeOffer{h.offer} }

func (h *center) Guests(k bidder.Key) []*managed {
	return slices.DeleteFunc(sortedValues(h.deployments.items), func(d *managed) bool { return d.Labels[hostingv1.LabelOffer] != k.Offer })
}

func (h *center) Deployment(ctx context.Context, _, name string) (*managed, error) {
	return h.deployments.get(ctx, name)
}

func (h *center) Create(ctx context.Context, _ string, d *managed) error {
	d = d.DeepCopy()
	d.Status.Phase = hostingv1.DeploymentPending
	return h.deployments.create(ctx, d)
}

func (h *center) Link(ctx context.Context, _ string, d *managed) error {
	return h.deployments.patch(ctx, d, func(o *managed) { o.Labels, o.Annotations = d.Labels, d.Annotations })
}

func (h *center) SetPower(ctx context.Context, _ string, d *managed) error {
	return h.deployments.patch(ctx, d, func(o *managed) { o.Generation, o.Spec = o.Generation+1, d.Spec })
}

func (h *center) Delete(ctx context.Context, _ string, d *managed) error {
	return h.deployments.remove(ctx, d.Name, d.UID)
}

func (h *center) Account(context.Context, string, string) (did, reason string, err error) {
	return h.pds.did, "", nil
}

func (h *center) UpdateOffer(ctx context.Context, _ string, o *hostingv1.ComputeOffer) error {
	return call(ctx, "update offer", func() error {
		if o.ResourceVersion != h.offer.ResourceVersion {
			return errModified
		}
		h.offer = o.DeepCopy()
		h.offer.ResourceVersion = h.version()
		h.bidder.enqueue(offerKey)
		return nil
	})
}

func (h *center) RemoveOfferFinalizer(context.Context, string, *hostingv1.ComputeOffer) error {
	return nil
}

func (h *center) Own(string, string) (market.Own, error) { return h.pds, nil }

func (h *center) Get(ctx context.Context, k hosting.Key) (*managed, error) {
	return h.deployments.get(ctx, k.Name)
}

func (h *center) UpdateStatus(ctx context.Context, d *managed) (*managed, error) {
	return h.deployments.updateStatus(ctx, d)
}

func (h *center) RemoveFinalizer(ctx context.Context, d *managed) error {
	return h.deployments.removeFinalizer(ctx, d)
}

func (h *center) Rebuild(ctx context.Context, d *managed) error {
	return h.deployments.patch(ctx, d, func(o *managed) {
		if !equality.Semantic.DeepEqual(o.Spec, d.Spec) {
			o.Generation++
		}
		o.Spec, o.Annotations = d.Spec, d.Annotations
	})
}

// Lease grants every request, because a simulated host has only one hosting controller. The
// controller renews leases by the real clock, so the lease is made long enough to outlast any test.
func (h *center) Lease(ctx context.Context, k hosting.Key, spec hostingv1.ManagedDeploymentLeaseSpec) (hostingv1.ManagedDeploymentLeaseStatus, error) {
	lease := hostingv1.ManagedDeploymentLeaseStatus{DurationSeconds: int32(day.Seconds())}
	if spec.Release {
		return lease, nil
	}
	err := h.deployments.patch(ctx, &metav1.ObjectMeta{Name: k.Name}, func(d *managed) {
		d.Status.FencingToken = max(d.Status.FencingToken, spec.LedgerToken) + 1
		lease.FencingToken = d.Status.FencingToken
	})
	return lease, err
}
