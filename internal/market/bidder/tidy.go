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
)

// keepEnded is how long a bid and its receipt stay after the end of the guest: they are the
// track record of both sides.
const keepEnded = 30 * 24 * time.Hour

// upkeep remembers when each offer's records are looked at next, and as of which generation
// they were.
type upkeep struct {
	mu sync.Mutex // guards of
	of map[Key]kept
}

type kept struct {
	generation int64
	due        time.Time
}

// due is when an offer is looked after next; zero: now.
func (u *upkeep) due(k Key, generation int64) time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if is := u.of[k]; is.generation == generation {
		return is.due
	}
	return time.Time{}
}

func (u *upkeep) done(k Key, generation int64, due time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.of == nil {
		u.of = map[Key]kept{}
	}
	u.of[k] = kept{generation, due}
}

func (u *upkeep) forget(k Key) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.of, k)
}

// tidy the records of an offer: each claim and each open bid is looked at, what has ended
// long ago goes. It returns how many of them aren't final.
func (r *offerReconciler) tidy(ctx context.Context, k Key, own market.Own) (open int, err error) {
	receipts, err := own.List(ctx, lexicons.MarketReceipt)
	if err != nil {
		return 0, err
	}
	bids, err := own.List(ctx, lexicons.MarketBid)
	if err != nil {
		return 0, err
	}
	// A guest whose receipt was lost in a restore gets no event, and the loops below do not find it.
	for _, d := range r.API.Guests(k) {
		if did, key := market.SplitURI(d.Annotations[market.AnnotationRFP]); did != "" && receipts[d.Name] == nil {
			r.Wake(Key{k.Workspace, k.Offer, did, key.RKey})
		}
	}
	var writeErr error
	look := func(rfp *market.Ref) {
		if did, key := market.SplitURI(rfp.Uri); did != "" {
			open++
			r.Wake(Key{k.Workspace, k.Offer, did, key.RKey})
		}
	}
	for _, rkey := range slices.Sorted(maps.Keys(receipts)) {
		rec, bid := receipts[rkey], bids[rkey]
		delete(bids, rkey)
		v, err := market.Decode[socialweb.MarketReceipt](lexicons.MarketReceipt, rec)
		if err != nil {
			continue // somebody wrote something else there
		}
		if !market.IsFinal(v.State) {
			look(v.Rfp)
			continue
		}
		if !r.past(v) {
			continue
		}
		// After a failed write the loop continues, so that every open request is enqueued.
		if bid != nil && writeErr == nil { // first: without its receipt it would be open again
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

// past tells whether a guest has ended long ago, by our own clock.
func (r *offerReconciler) past(v *socialweb.MarketReceipt) bool {
	when := v.CreatedAt
	if v.EndsAt != nil {
		when = *v.EndsAt
	}
	at, err := time.Parse(time.RFC3339, when)
	return err == nil && r.Clock.Now().Sub(at) > keepEnded
}
