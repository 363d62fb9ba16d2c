package bidder

import (
	"context"
	"sync"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// deletions remembers the requests whose deployment was deleted, until their receipt is final. It
// distinguishes a deletion from a store that has lost the deployment. After a restart a
// placeholder gets the same answer from the ledger. The zero value is ready to use.
type deletions struct {
	mu       sync.Mutex
	released map[Key]bool
}

// add records a deletion, and whether its cause is known to be a release.
func (d *deletions) add(k Key, byRelease bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.released == nil {
		d.released = map[Key]bool{}
	}
	d.released[k] = d.released[k] || byRelease
}

func (d *deletions) get(k Key) (deleted, byRelease bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	byRelease, deleted = d.released[k]
	return deleted, byRelease
}

// forget reports whether a deletion was recorded.
func (d *deletions) forget(k Key) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, found := d.released[k]
	delete(d.released, k)
	return found
}

// names returns the names of an offer's deleted deployments.
func (d *deletions) names(offer Key) map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	names := map[string]bool{}
	for k := range d.released {
		if k.offerKey() == offer {
			names[market.BidKey(k.rfpURI())] = true
		}
	}
	return names
}

// countGuests counts an offer's guests, including those that still need a final receipt. The count
// keeps the offer's AtprotoRepo from being deleted.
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

// deleteDeployment deletes the deployment of a request.
func (r *requestReconciler) deleteDeployment(ctx context.Context, k Key, d *v1alpha1.ManagedDeployment, byRelease bool) error {
	err := r.API.Delete(ctx, k.Workspace, d)
	if err == nil {
		r.deletions.add(k, byRelease)
	}
	return framework.IgnoreGone(err)
}

// stopIfReleased deletes the deployment of a released award. It does not use the offer's account,
// so it works while that account is rate limited or unavailable.
func (r *requestReconciler) stopIfReleased(ctx context.Context, k Key) error {
	d := named(r.API.Guests(k), market.BidKey(k.rfpURI()))
	if d == nil || d.DeletionTimestamp != nil || awaitsLedger(d) {
		return nil
	}
	award, err := read[socialweb.MarketAward](ctx, r.remote(k), k.Requester, atproto.Key{Collection: lexicons.MarketAward, RKey: k.RKey})
	if err != nil || award == nil || award.Value.Release == nil {
		return err
	}
	return r.deleteDeployment(ctx, k, d, true)
}
