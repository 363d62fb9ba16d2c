package bidder

import (
	"cmp"
	"context"
	"strconv"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// deletions remembers each request whose deployment was deleted, until the request's receipt is
// final. This lets the bidder distinguish a deleted deployment from a deployment that the store has
// lost.
//
// The remembered deletions do not survive a restart. After a restart, the bidder creates a
// placeholder for a missing deployment. The placeholder is rebuilt from the provider's ledger,
// which shows whether the guest was deleted.
//
// The zero value is ready to use.
type deletions struct {
	mu sync.Mutex
	of map[Key]deletion
}

type deletion struct {
	// The "last" field holds the deployment as it was first seen with a deletion timestamp. Only
	// status.keptUntil is copied from later versions. The hosting controller sets status.keptUntil
	// at the end of the deletion.
	last     *v1alpha1.ManagedDeployment
	released bool
}

// add remembers that a deployment was deleted, and whether a release is known to have caused the
// deletion.
func (d *deletions) add(k Key, deployment *v1alpha1.ManagedDeployment, byRelease bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.of == nil {
		d.of = map[Key]deletion{}
	}
	was := d.of[k]
	last := cmp.Or(was.last, deployment)
	if until := deployment.Status.KeptUntil; until != nil && !until.Equal(last.Status.KeptUntil) {
		last = last.DeepCopy()
		last.Status.KeptUntil = until
	}
	d.of[k] = deletion{last, was.released || byRelease}
}

// DeploymentChanged must be called for every watch event of a request's deployment, including the
// final event. A reconcile alone could miss the versions that exist only during the deletion.
func (r *Reconciler) DeploymentChanged(k Key, d *v1alpha1.ManagedDeployment) {
	if d.DeletionTimestamp != nil {
		r.deletions.add(k, d, false)
	}
}

// get returns the deleted deployment of a request, or nil.
func (d *deletions) get(k Key) (last *v1alpha1.ManagedDeployment, byRelease bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.of[k].last, d.of[k].released
}

// forget removes the remembered deletion for a request, and reports whether there was one.
func (d *deletions) forget(k Key) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, found := d.of[k]
	delete(d.of, k)
	return found
}

// names returns the names of an offer's deleted deployments.
func (d *deletions) names(offer Key) map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	names := map[string]bool{}
	for k := range d.of {
		if k.offerKey() == offer {
			names[market.BidKey(k.rfpURI())] = true
		}
	}
	return names
}

// countGuests counts an offer's guests, including deleted guests that still need a final receipt.
// The offer's AtprotoRepo cannot be deleted until the count is zero.
func (r *offerReconciler) countGuests(offer Key) int32 {
	names := r.deletions.names(offer)
	for _, d := range r.API.Guests(offer) {
		names[d.Name] = true
	}
	return int32(len(names))
}

// forgetDeletion is called when a request needs no further receipt.
func (r *Environment) forgetDeletion(k Key) {
	if r.deletions.forget(k) {
		r.Enqueue(k.offerKey())
	}
}

// deleteDeployment deletes the deployment of a request. The keepSeconds argument has the same
// meaning as Decision.KeepSeconds.
func (r *requestReconciler) deleteDeployment(ctx context.Context, k Key, d *v1alpha1.ManagedDeployment, keepSeconds *int64, byRelease bool) error {
	d = d.DeepCopy()
	if keepSeconds != nil {
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, v1alpha1.AnnotationKeepSeconds, strconv.FormatInt(*keepSeconds, 10))
		if err := r.API.Link(ctx, k.Workspace, d); err != nil {
			return framework.IgnoreGone(err)
		}
	}
	begun := metav1.NewTime(r.Clock.Now())
	err := r.API.Delete(ctx, k.Workspace, d)
	if err == nil {
		d.DeletionTimestamp = &begun
		r.deletions.add(k, d, byRelease)
	}
	return framework.IgnoreGone(err)
}

// stopIfReleased deletes the deployment of a released award. It does not use the offer's account,
// so it works while that account is rate limited or unavailable.
func (r *requestReconciler) stopIfReleased(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) error {
	d := named(r.API.Guests(k), market.BidKey(k.rfpURI()))
	if d == nil || d.DeletionTimestamp != nil || awaitsLedger(d) {
		return nil
	}
	award, err := read[socialweb.MarketAward](ctx, r.remote(k), k.Requester, atproto.Key{Collection: lexicons.MarketAward, RKey: k.RKey})
	if err != nil || award == nil || award.Value.Release == nil || award.Value.Bid == nil {
		return err
	}
	return r.deleteDeployment(ctx, k, d, (&Observed{Offer: o, Deployment: d}).end().KeepSeconds, true)
}
