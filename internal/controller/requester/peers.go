package requester

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The guests of one deployment are peers. The requester builds a list of their endpoints from the
// deployment's ComputeContracts. It writes the list to each guest, and stores the list's digest in
// the contract's status.attempt.

// Peers maintains the guests' lists of peers.
type Peers interface {
	// Siblings returns the cached ComputeContracts that have the same owner as the given contract.
	Siblings(k Key, c *v1alpha1.ComputeContract) []*v1alpha1.ComputeContract
	// Deliver writes the list to the contract's guest.
	Deliver(ctx context.Context, c *v1alpha1.ComputeContract, list []byte) error
}

// errDigestDropped means that the server has an older schema and did not store the digest of the
// delivered list. Without this error, the requester would deliver the list again in an endless
// loop.
var errDigestDropped = errors.New("the API server dropped status.attempt.peersDigest: upgrade the server or its ComputeContract CRD")

const (
	// peersWithin is the batch interval for updating the lists of peers. If several guests start at
	// about the same time, one update covers them all.
	peersWithin = 500 * time.Millisecond
	// peersPerPending is added to the batch interval for each sibling contract that is still being
	// requested. Otherwise, the number of deliveries would grow with the square of a deployment's
	// size.
	peersPerPending = 200 * time.Millisecond
)

// indexOwner finds ComputeContracts by workspace and owner.
const indexOwner = "siblings"

// peerList returns the list of peers for the contract's guest, with one line for each endpoint. It
// returns nil if the guest has never had a peer.
func peerList(c *v1alpha1.ComputeContract, siblings []*v1alpha1.ComputeContract) []byte {
	if !isPeer(c) {
		return nil
	}
	guests := map[string]*v1alpha1.ComputeContract{}
	for _, s := range siblings {
		name := s.Labels[v1alpha1.LabelContract]
		if other := guests[name]; isPeer(s) && (other == nil || precedes(s, other)) {
			guests[name] = s
		}
	}
	guests[c.Labels[v1alpha1.LabelContract]] = c
	if len(guests) == 1 && c.Status.Attempt.PeersDigest == "" {
		return nil
	}
	list := []byte{}
	for _, name := range slices.Sorted(maps.Keys(guests)) {
		for _, e := range guests[name].Status.Endpoints {
			if len(validation.IsDNS1123Label(e.Name)) == 0 && checkAddress(e.Name, e.Address, true) == "" {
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

// isPeer reports whether a ComputeContract belongs to a deployment and has a guest that is still wanted.
func isPeer(c *v1alpha1.ComputeContract) bool {
	return compute.HasGuest(c) && !compute.ReleaseRequested(c) && c.Labels[v1alpha1.LabelContract] != ""
}

// syncPeers requests a delivery if the guest's list is outdated, and records the result.
func (d *decider) syncPeers() {
	sum := sha256.Sum256(d.Peers)
	switch digest := hex.EncodeToString(sum[:]); {
	case d.WriteErr != nil:
	case d.Peers == nil || d.a.ClosedAt != nil || d.a.PeersDigest == digest:
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionPeersCurrent)
	case d.PeersDelivered:
		d.a.PeersDigest = digest
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionPeersCurrent)
	case d.PeersErr != nil:
		d.setCondition(v1alpha1.ConditionPeersCurrent, metav1.ConditionFalse, v1alpha1.ReasonPeersNotDelivered,
			"failed to update the guest's list of peers; check that the guest answers SSH, has a shell and has free disk space")
		since := condition(d.status.Conditions, v1alpha1.ConditionPeersCurrent).LastTransitionTime
		d.requeueBy(d.Now.Add(min(max(d.Now.Sub(since.Time)/4, time.Second), heldOutageInterval)))
	default:
		d.deliverPeers = !d.guestUnreachable() && !expectedDown(d.status)
	}
}

// Siblings implements Peers.
func (v sshGuests) Siblings(k Key, c *v1alpha1.ComputeContract) []*v1alpha1.ComputeContract {
	owner := v1alpha1.ControllerOf(c)
	if owner == nil {
		return nil
	}
	found, _ := v.api.contractInformer.GetIndexer().ByIndex(indexOwner, k.Workspace+"/"+string(owner.UID)) // the index exists
	siblings := make([]*v1alpha1.ComputeContract, len(found))
	for i := range found {
		siblings[i] = found[i].(*v1alpha1.ComputeContract)
	}
	return siblings
}

// Deliver implements Peers.
func (v sshGuests) Deliver(ctx context.Context, c *v1alpha1.ComputeContract, list []byte) error {
	ctx, cancel := context.WithTimeout(ctx, guestTimeout)
	defer cancel()
	g, err := v.api.login.Dial(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // the call has completed
	return g.WritePeers(ctx, list)
}

func byOwner(o any) ([]string, error) {
	c := o.(*v1alpha1.ComputeContract)
	if owner := v1alpha1.ControllerOf(c); owner != nil {
		return []string{framework.WorkspaceOf(c) + "/" + string(owner.UID)}, nil
	}
	return nil, nil
}

// peersDelay returns how long the guests of a deployment may keep an outdated list.
func peersDelay(siblings []*v1alpha1.ComputeContract) time.Duration {
	delay := peersWithin
	for _, s := range siblings {
		if s.Status.Receipt == nil && !s.Status.Phase.Finished() {
			delay += peersPerPending
		}
	}
	return delay
}

// peersHandler enqueues the siblings of a ComputeContract that gains or loses its guest, or changes its role.
func (c *Controller) peersHandler() cache.ResourceEventHandler {
	enqueue := func(o any) {
		if last, ok := o.(cache.DeletedFinalStateUnknown); ok {
			o = last.Obj
		}
		cc := o.(*v1alpha1.ComputeContract)
		siblings := c.reconciler.Peers.Siblings(keyOfContract(cc), cc)
		within := peersDelay(siblings)
		if owner := v1alpha1.ControllerOf(cc); owner != nil && within > peersWithin { // The last list is never delayed.
			within = c.activity.Stretch(framework.WorkspaceOf(cc), string(owner.UID), len(siblings), within)
		}
		for _, s := range siblings {
			// Enqueue the changed contract too. It may have computed its list of peers while a
			// sibling was still missing from the cache.
			if isPeer(s) && (s.UID != cc.UID || len(siblings) > 1) {
				c.runner.Queue.AddWithin(keyOfContract(s), within)
			}
		}
	}
	return cache.FilteringResourceEventHandler{
		FilterFunc: func(o any) bool {
			cc, ok := o.(*v1alpha1.ComputeContract)
			return !ok || isPeer(cc)
		},
		Handler: cache.ResourceEventHandlerFuncs{AddFunc: enqueue, DeleteFunc: enqueue, UpdateFunc: func(was, is any) {
			if was.(*v1alpha1.ComputeContract).Spec.DataRole != is.(*v1alpha1.ComputeContract).Spec.DataRole {
				enqueue(is)
			}
		}},
	}
}
