package bidder

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// recordRetention is how long a bid and its receipt are kept after the guest ends. These records
// are the public rental history of the host and the requester.
const recordRetention = 30 * 24 * time.Hour

// gcSchedule stores the time of each offer's next garbage collection, and the offer's generation
// for which that time was set.
type gcSchedule struct {
	mu sync.Mutex // guards the fields below
	of map[Key]gcEntry
	// disks contains the expiry of each kept disk that an offer last listed, by ID.
	disks map[Key]map[string]time.Time
}

type gcEntry struct {
	generation int64
	// The offering record depends on two values from the offer's status. The fields "keeps" and
	// "unavailable" store these values. If either value changes, the garbage collection is due
	// immediately.
	keeps       bool
	unavailable string
	platforms   []v1alpha1.ImagePlatform
	due         time.Time
}

// due returns the time of an offer's next garbage collection. The zero time means that it is due
// immediately.
func (u *gcSchedule) due(k Key, o *v1alpha1.ComputeOffer) time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if is := u.of[k]; is.generation == o.Generation && is.keeps == offersKeep(o) && is.unavailable == unavailableReason(o) && slices.Equal(is.platforms, o.Status.Platforms) {
		return is.due
	}
	return time.Time{}
}

func (u *gcSchedule) done(k Key, o *v1alpha1.ComputeOffer, due time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.of == nil {
		u.of = map[Key]gcEntry{}
	}
	u.of[k] = gcEntry{o.Generation, offersKeep(o), unavailableReason(o), o.Status.Platforms, due}
}

func (u *gcSchedule) forget(k Key) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.of, k)
	delete(u.disks, k)
}

// collectGarbage deletes an offer's expired records, and enqueues every open bid and every receipt that is not
// final. It returns the number of these requests. It also enqueues receipts with a wrong keptUntil.
func (r *offerReconciler) collectGarbage(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, own market.Own) (open int, err error) {
	receipts, err := own.List(ctx, lexicons.MarketReceipt)
	if err != nil {
		return 0, err
	}
	bids, err := own.List(ctx, lexicons.MarketBid)
	if err != nil {
		return 0, err
	}
	// Also enqueue each guest's request, because a restore from a backup may have lost the guest's
	// receipt. Such a guest causes no event, and the loops below would miss it.
	guests := r.API.Guests(k)
	for _, d := range guests {
		if did, key := market.SplitURI(d.Annotations[market.AnnotationRFP]); did != "" && receipts[d.Name] == nil {
			r.Enqueue(Key{k.Workspace, k.Offer, did, key.RKey})
		}
	}
	var writeErr error
	look := func(rfp *market.Ref) {
		if did, key := market.SplitURI(rfp.Uri); did != "" {
			open++
			r.Enqueue(Key{k.Workspace, k.Offer, did, key.RKey})
		}
	}
	for _, rkey := range slices.Sorted(maps.Keys(receipts)) {
		rec, bid := receipts[rkey], bids[rkey]
		delete(bids, rkey)
		v, err := market.Decode[socialweb.MarketReceipt](lexicons.MarketReceipt, rec)
		if err != nil {
			continue // invalid records are ignored
		}
		if !market.IsFinal(v.State) {
			look(v.Rfp)
			continue
		}
		if correctKeptUntil(o, guests, *v, r.Clock.Now()) != (Decision{}) {
			if did, key := market.SplitURI(v.Rfp.Uri); did != "" {
				r.Enqueue(Key{k.Workspace, k.Offer, did, key.RKey})
			}
			continue
		}
		if !r.expired(v) {
			continue
		}
		// After a failed write the loop continues, so that every open request is enqueued.
		if bid != nil && writeErr == nil { // delete the bid first: without a receipt it would look open
			writeErr = own.Delete(ctx, atproto.Key{Collection: lexicons.MarketBid, RKey: rkey}, bid.CID)
		}
		if writeErr == nil {
			writeErr = own.Delete(ctx, atproto.Key{Collection: lexicons.MarketReceipt, RKey: rkey}, rec.CID)
		}
	}
	for _, rkey := range slices.Sorted(maps.Keys(bids)) {
		if v, err := market.Decode[socialweb.MarketBid](lexicons.MarketBid, bids[rkey]); err == nil {
			look(v.Rfp)
		}
	}
	return open, writeErr
}

// expired reports whether a final receipt can be deleted. The receipt must be older than
// recordRetention by the bidder's clock, and the guest's disk must no longer be kept.
func (r *offerReconciler) expired(v *socialweb.MarketReceipt) bool {
	when := v.CreatedAt
	if v.EndsAt != nil {
		when = *v.EndsAt
	}
	at, err := time.Parse(time.RFC3339, when)
	return err == nil && r.Clock.Now().Sub(at) > recordRetention && r.Clock.Now().After(market.KeptUntil(v))
}
