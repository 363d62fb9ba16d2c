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

// awayAfter is how old an offering is whose bidder was away.
const awayAfter = 2 * tidyEvery

// ears remember since when each look at a requester has found the same trouble. What a
// crash forgets is counted anew: the guest stays longer.
type ears struct {
	mu    sync.Mutex // guards looks
	looks map[Key]looks
}

type looks struct {
	why         string
	first, last time.Time
}

// heard a trouble, and since when it is the same. Looks that are far apart don't say what
// was in between.
func (e *ears) heard(k Key, now time.Time, why string) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.looks == nil {
		e.looks = map[Key]looks{}
	}
	l := e.looks[k]
	if l.why != why || now.Sub(l.last) > 2*noticeAgain {
		l.why, l.first = why, now
	}
	l.last = now
	e.looks[k] = l
	return l.first
}

func (e *ears) forget(k Key) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.looks, k)
}

// forgive takes back what receipts announce. A bidder that was away doesn't know whether
// its requesters were, all the time: whoever is silent still is given notice anew.
func (r *offerReconciler) forgive(ctx context.Context, o *v1alpha1.ComputeOffer, did string, own market.Own) error {
	receipts, err := own.List(ctx, lexicons.MarketReceipt)
	if err != nil {
		return err
	}
	for _, rkey := range slices.Sorted(maps.Keys(receipts)) {
		key := atproto.Key{Collection: lexicons.MarketReceipt, RKey: rkey}
		v, err := market.Decode[socialweb.MarketReceipt](key.Collection, receipts[rkey])
		if err != nil || market.IsFinal(v.State) || v.EndsAt == nil || v.Claimant != claimant(o) {
			continue // nothing is announced by us
		}
		if drain := o.Spec.Drain; drain != nil && *v.EndsAt == drain.At.UTC().Format(time.RFC3339) {
			continue // a drain does not depend on the requester's heartbeat
		}
		v.EndsAt, v.Reason = nil, nil
		if _, err := market.Put(ctx, own, did, key, v, receipts[rkey].CID); err != nil {
			return err
		}
	}
	return nil
}
