package delivery

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// peersWithin is the batch interval for updating the lists of peers. If several guests start at
	// about the same time, one update covers them all.
	peersWithin = 500 * time.Millisecond
	// peersPerPending is added to the batch interval for each sibling contract that is still being
	// requested. Otherwise, the number of deliveries would grow with the square of a deployment's
	// size.
	peersPerPending = 200 * time.Millisecond
)

// peers is the item for the endpoints of a deployment's guests. The contract's status.attempt has the digest
// of the list that its guest has received.
//
// The list is written over SSH. DNS or a metadata service would require support from every host, and a record would
// link the guests of a private deployment in public. The cost is that the list does not change while this controller is
// down.
type peers []byte

func (p peers) digest() string { return fmt.Sprintf("%x", sha256.Sum256(p)) }

// interimDigest is stored instead of a digest while siblings are still being requested, so that the lists of a
// growing deployment cost only two status writes for each guest. It matches no list.
const interimDigest = "interim"

// digestToStore returns the digest for the status of a guest that has received the list.
func (p peers) digestToStore(siblings []*v1alpha1.ComputeContract) string {
	if slices.ContainsFunc(siblings, awaitsGuest) {
		return interimDigest
	}
	return p.digest()
}

func awaitsGuest(c *v1alpha1.ComputeContract) bool {
	return c.Status.Receipt == nil && !c.Status.Phase.Finished()
}

// peersFor returns nil if the guest has its list, or needs none. The deployment may be nil.
func (r *Reconciler) peersFor(m *memory, c *v1alpha1.ComputeContract, d *lifecycle.Deployment) item {
	if d == nil {
		return nil
	}
	stored := c.Status.Attempt.PeersDigest
	last, tried := m.attempts[v1alpha1.ConditionPeersCurrent].item.(peers) // The guest may have this list, although the status does not say so.
	if list := peerList(c, r.Guests(d)); list != nil && (list.digest() != stored || tried && last.digest() != stored) {
		return list
	}
	return nil
}

func (p peers) deliver(ctx context.Context, s *session) (outcome, error) {
	if err := s.open(ctx); err != nil {
		return outcome{}, err
	}
	return delivered, s.agent.WritePeers(ctx, p)
}

// peerList returns the list of peers for the contract's guest, with one line for each endpoint. It
// returns nil if the guest has never had a peer.
func peerList(c *v1alpha1.ComputeContract, siblings []*v1alpha1.ComputeContract) peers {
	if !compute.IsPeer(c) {
		return nil
	}
	guests := map[string]*v1alpha1.ComputeContract{}
	for _, s := range siblings {
		name := s.Labels[v1alpha1.LabelContract]
		if other := guests[name]; compute.IsPeer(s) && (other == nil || precedes(s, other)) {
			guests[name] = s
		}
	}
	guests[c.Labels[v1alpha1.LabelContract]] = c
	if len(guests) == 1 && c.Status.Attempt.PeersDigest == "" {
		return nil
	}
	list := peers{}
	for _, name := range slices.Sorted(maps.Keys(guests)) {
		for _, e := range guests[name].Status.Endpoints {
			if len(validation.IsDNS1123Label(e.Name)) == 0 && compute.IsAddress(e.Address) {
				list = fmt.Appendf(list, "%s %s %s %d\n", name, e.Name, e.Address, e.Port)
			}
		}
	}
	return list
}

// precedes reports whether a guest is listed instead of another guest of its contract. The old guest stays
// listed until it is released, or until the new guest of a move is Active.
func precedes(a, b *v1alpha1.ComputeContract) bool {
	if active := a.Spec.DataRole == v1alpha1.DataActive; active != (b.Spec.DataRole == v1alpha1.DataActive) {
		return active
	}
	return cmp.Or(a.Status.Attempt.StartedAt.Compare(b.Status.Attempt.StartedAt.Time), cmp.Compare(a.Name, b.Name)) < 0
}

// peersDelay returns how long the guests of a deployment may keep an outdated list.
func peersDelay(siblings []*v1alpha1.ComputeContract) time.Duration {
	delay := peersWithin
	for _, s := range siblings {
		if awaitsGuest(s) {
			delay += peersPerPending
		}
	}
	return delay
}

// enqueuePeers enqueues the siblings of a ComputeContract that gains or loses its guest, or changes its role.
// Either argument may be nil.
func (c *Controller) enqueuePeers(was, is *v1alpha1.ComputeContract) {
	wasPeer, isPeer := was != nil && compute.IsPeer(was), is != nil && compute.IsPeer(is)
	if wasPeer == isPeer && (!isPeer || was.Spec.DataRole == is.Spec.DataRole && slices.Equal(was.Status.Endpoints, is.Status.Endpoints)) {
		return
	}
	cc := cmp.Or(is, was)
	siblings := framework.Siblings(c.contracts, cc.Namespace, cc)
	within := peersDelay(siblings)
	if within > peersWithin { // The last list is never delayed.
		within = c.activity.Stretch(cc.Namespace, string(v1alpha1.ControllerOf(cc).UID), len(siblings), within)
	}
	for _, s := range siblings {
		if compute.IsPeer(s) {
			c.runner.Queue.AddWithin(key(cache.MetaObjectToName(s)), within)
		}
	}
}
