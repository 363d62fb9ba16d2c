package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

var (
	deploymentsResource = v1alpha1.SchemeGroupVersion.WithResource("manageddeployments").GroupResource()
	offersResource      = v1alpha1.SchemeGroupVersion.WithResource("computeoffers").GroupResource()
)

// host is an installation that offers guests. It has an API server, a provider and two bidder
// replicas.
type host struct {
	*world
	*account
	clock       skewed
	offer       *v1alpha1.ComputeOffer
	deployments map[string]*v1alpha1.ManagedDeployment
	// The set named "used" contains the identities of deleted deployments. The provider never
	// creates another guest with one of these identities.
	used        map[string]bool
	private     bool
	controllers [2]*bidderReplica
}

// bidderReplica is one bidder controller of a host.
type bidderReplica struct {
	*host
	network *network
	queue   queue[bidder.Key]
	runs    []*run
	*bidder.Reconciler
	follows []string
	// cached and cachedOffer are the informer caches, which may be stale.
	cached      map[string]*v1alpha1.ManagedDeployment
	cachedOffer *v1alpha1.ComputeOffer
}

// machine is a guest.
type machine struct {
	host             *host
	identity, rfpURI string
	authorizedKey    string
	hostKey, address string
	port             int32
	runs             bool
	// configuredBy is the UID of the contract that has configured the guest.
	configuredBy string
}

// start starts or restarts the controller with no state in memory.
func (b *bidderReplica) start() {
	for _, r := range b.runs {
		r.stop()
	}
	b.runs, b.follows = nil, nil
	b.queue = queue[bidder.Key]{}
	b.network = &network{world: b.world, places: map[string]place{}}
	b.Reconciler = bidder.NewReconciler(&bidder.Environment{
		API: b, Remote: b.network, Clock: b.clock, Enqueue: func(k bidder.Key) { b.queue.add(k, b.now) },
		Follow: func(offer bidder.Key, dids []string) {
			for _, did := range dids {
				if did != bidder.Anyone && !slices.Contains(b.follows, did) { // A new subscription starts with a gap event.
					b.queue.add(bidder.Key{Workspace: workspace, Offer: offer.Offer, Requester: did}, b.now)
				}
			}
			b.follows = dids
		},
	})
	b.catchUp()
	b.queue.add(offerKey, b.now)
	for _, name := range slices.Sorted(maps.Keys(b.deployments)) {
		b.queue.add(b.keyOf(b.deployments[name]), b.now)
	}
}

func (b *bidderReplica) catchUp() { b.cached, b.cachedOffer = maps.Clone(b.deployments), b.offer }

var offerKey = bidder.Key{Workspace: workspace, Offer: "offer"}

func requestKey(rfpURI string) bidder.Key {
	did, key := market.SplitURI(rfpURI)
	return bidder.Key{Workspace: workspace, Offer: offerKey.Offer, Requester: did, RKey: key.RKey}
}

func (h *host) keyOf(d *v1alpha1.ManagedDeployment) bidder.Key {
	return requestKey(d.Annotations["hosting.socialweb.computer/rfp"])
}

// keys returns the keys that the controller can reconcile.
func (h *host) keys() []bidder.Key {
	out := []bidder.Key{offerKey}
	for _, a := range h.requesters {
		out = append(out, bidder.Key{Workspace: workspace, Offer: offerKey.Offer, Requester: a.did})
		rkeys := slices.Sorted(maps.Keys(a.current().of(lexicons.MarketRFP)))
		for _, rkey := range rkeys[max(len(rkeys)-3, 0):] { // Use only the newest rfps, because older ones rarely cause any work.
			out = append(out, bidder.Key{Workspace: workspace, Offer: offerKey.Offer, Requester: a.did, RKey: rkey})
		}
	}
	return out
}

// put stores a deployment, and enqueues it on both bidder replicas. If the argument "gone" is true,
// put removes the deployment instead of storing it.
func (h *host) put(d *v1alpha1.ManagedDeployment, gone bool) {
	d.ResourceVersion = h.version()
	if h.deployments[d.Name] = d; gone {
		delete(h.deployments, d.Name)
	}
	for _, b := range h.controllers {
		b.queue.add(offerKey, h.now)
		if underWay := d.Status.Phase == "" || d.Status.Phase == v1alpha1.DeploymentProvisioning; !underWay || d.DeletionTimestamp != nil || gone {
			b.queue.add(h.keyOf(d), h.now)
		}
	}
}

// step lets the provider perform its next action for a deployment. It returns false if
// there is nothing to do.
func (h *host) step(name string) bool {
	d := h.deployments[name].DeepCopy()
	g := h.guestOf(d.Spec.Identity)
	switch {
	case d.DeletionTimestamp != nil:
		if h.used[d.Spec.Identity] = true; g != nil {
			h.note("guest %s of %s is deleted", g.address, short(h.did))
			g.runs = false
		}
		h.put(d, true)
		return true
	case d.Status.Phase == v1alpha1.DeploymentReady, d.Status.Phase == v1alpha1.DeploymentEnded, d.Status.Phase == v1alpha1.DeploymentFailed:
		return false
	case h.used[d.Spec.Identity]:
		d.Status.Phase, d.Status.DiagnosticCode = v1alpha1.DeploymentFailed, "IdentityUsed"
	case g == nil:
		h.createGuest(d)
		d.Status.Phase = v1alpha1.DeploymentProvisioning
	default:
		d.Status.Phase = v1alpha1.DeploymentReady
		d.Status.Guests = []v1alpha1.GuestStatus{{
			Name: "guest", Phase: v1alpha1.GuestRunning, SSHHostKeys: []string{g.hostKey},
			Endpoints: []v1alpha1.GuestEndpoint{{Name: "ssh", Address: g.address, Port: g.port}},
		}}
	}
	h.put(d, false)
	return true
}

func (h *host) createGuest(d *v1alpha1.ManagedDeployment) {
	h.uids++
	g := &machine{
		host: h, identity: d.Spec.Identity, rfpURI: d.Annotations["hosting.socialweb.computer/rfp"],
		authorizedKey: d.Spec.SSHAuthorizedKeys[0], hostKey: sshKey(h.uids), runs: true, port: 22,
		address: fmt.Sprintf("203.0.%d.%d", h.uids/200, h.uids%200+1),
	}
	if h.private {
		g.address = fmt.Sprintf("10.0.%d.%d", h.uids/200, h.uids%200+1)
	}
	h.guests = append(h.guests, g)
	h.note("guest %s of %s is created for %s", g.address, short(h.did), g.rfpURI)
	h.invariants.checkCreation(g)
}

func (h *host) guestOf(identity string) *machine {
	for _, g := range h.guests {
		if g.host == h && g.identity == identity {
			return g
		}
	}
	return nil
}

// endGuest powers a guest off. If the argument "broken" is true, it simulates the loss of the
// guest's disk instead.
func (h *host) endGuest(name string, broken bool) {
	d := h.deployments[name].DeepCopy()
	g := h.guestOf(d.Spec.Identity)
	if g == nil || !g.runs || len(d.Status.Guests) == 0 {
		return
	}
	g.runs = false
	h.invariants.ended[g] = true
	d.Status.Phase, d.Status.Guests[0].Phase, d.Status.Guests[0].Reason = v1alpha1.DeploymentEnded, v1alpha1.GuestEnded, "PoweredOff"
	if broken {
		d.Status.Phase, d.Status.Guests[0].Phase, d.Status.DiagnosticCode = v1alpha1.DeploymentFailed, v1alpha1.GuestLost, "DiskLost"
	}
	h.note("guest %s ends by itself, broken %t", g.address, broken)
	h.put(d, false)
}

func (b *bidderReplica) Offer(bidder.Key) *v1alpha1.ComputeOffer { return b.cachedOffer }

func (b *bidderReplica) Offers(string) []*v1alpha1.ComputeOffer {
	return []*v1alpha1.ComputeOffer{b.cachedOffer}
}

func (b *bidderReplica) Guests(bidder.Key) (out []*v1alpha1.ManagedDeployment) {
	for _, name := range slices.Sorted(maps.Keys(b.cached)) {
		out = append(out, b.cached[name])
	}
	return out
}

func (h *host) Deployment(ctx context.Context, _, name string) (out *v1alpha1.ManagedDeployment, err error) {
	err = call(ctx, "read deployment "+name, func() error {
		if out = h.deployments[name]; out == nil {
			return apierrors.NewNotFound(deploymentsResource, name)
		}
		return nil
	})
	return out, err
}

func (h *host) Create(ctx context.Context, _ string, d *v1alpha1.ManagedDeployment) error {
	return call(ctx, "create deployment "+d.Name, func() error {
		if h.deployments[d.Name] != nil {
			return apierrors.NewAlreadyExists(deploymentsResource, d.Name)
		}
		d = d.DeepCopy()
		d.UID, d.CreationTimestamp = h.uid(), metav1.NewTime(h.now)
		h.put(d, false)
		return nil
	})
}

func (h *host) Link(ctx context.Context, _ string, d *v1alpha1.ManagedDeployment) error {
	return call(ctx, "link deployment "+d.Name, func() error {
		if is := h.deployments[d.Name]; is == nil || is.ResourceVersion != d.ResourceVersion {
			return apierrors.NewConflict(deploymentsResource, d.Name, errors.New("the object was modified"))
		}
		h.put(d.DeepCopy(), false)
		return nil
	})
}

func (h *host) SetPower(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error {
	return h.Link(ctx, workspace, d) // Link writes the whole object.
}

func (h *host) Delete(ctx context.Context, _ string, d *v1alpha1.ManagedDeployment) error {
	return call(ctx, "delete deployment "+d.Name, func() error {
		is := h.deployments[d.Name]
		if is == nil || is.UID != d.UID {
			return apierrors.NewNotFound(deploymentsResource, d.Name)
		}
		if is.DeletionTimestamp == nil {
			h.invariants.checkDeletion(h, is)
			is = is.DeepCopy()
			is.DeletionTimestamp = new(metav1.NewTime(h.now))
			h.put(is, false)
		}
		return nil
	})
}

func (h *host) Account(ctx context.Context, _, _ string) (did, reason string, err error) {
	err = call(ctx, "read AtprotoRepo", func() error {
		did = h.did
		return nil
	})
	return did, "", err
}

func (h *host) UpdateOffer(ctx context.Context, _ string, o *v1alpha1.ComputeOffer) error {
	return call(ctx, "status of the offer", func() error {
		if o.ResourceVersion != h.offer.ResourceVersion {
			return apierrors.NewConflict(offersResource, o.Name, errors.New("the object was modified"))
		}
		o = o.DeepCopy()
		o.ResourceVersion = h.version()
		h.offer = o
		for _, b := range h.controllers {
			b.queue.add(offerKey, h.now)
		}
		return nil
	})
}

func (h *host) RemoveOfferFinalizer(context.Context, string, *v1alpha1.ComputeOffer) error {
	return nil
}

func (h *host) Own(string, string) (market.Own, error) { return ownRecords{h.account}, nil }
