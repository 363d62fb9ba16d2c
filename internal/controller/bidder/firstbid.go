package bidder

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// bidOnNew is a shortcut that bids on a new request after a single round of reads. It reports
// whether it has placed a bid. If it has not, the caller observes the full state.
//
// The shortcut does not need to read the bidder's own records. The compare-and-swap write of the
// bid fails if a bid already exists, and a receipt cannot exist without a bid.
func (r *requestReconciler) bidOnNew(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, own *market.CachedRecords) (bool, error) {
	ours := market.BidKey(k.rfpURI())
	if r.rfps.contains(k) || !serves(o, k.Requester) || named(r.API.Guests(k), ours) != nil || named(r.API.Guests(Key{Workspace: k.Workspace}), ours) != nil {
		return false, nil
	}
	h := &RequesterState{}
	var awardErr error
	readRFP := func() {
		h.RFP, h.Err = read[socialweb.MarketRfp](ctx, r.remote(k), k.Requester, atproto.Key{Collection: lexicons.MarketRFP, RKey: k.RKey})
	}
	readAward := func() {
		h.Award, awardErr = read[socialweb.MarketAward](ctx, r.remote(k), k.Requester, atproto.Key{Collection: lexicons.MarketAward, RKey: k.RKey})
	}
	if r.Parallel != nil {
		r.Parallel(readAward, readRFP)
	} else {
		readAward()
		readRFP()
	}
	if h.RFP == nil || h.undeletes() || h.Award != nil || awardErr != nil {
		return false, ctx.Err()
	}
	s := &Observed{Offer: o, Now: r.Clock.Now(), DID: o.Status.DID, Requester: k.Requester, Remote: h}
	r.checkCapacity(k, s, h)
	// Skip the shortcut if the rfp is older than this process, because an earlier process may
	// already have bid on the rfp. Writing the bid again would fail, and a failed write counts
	// against the PDS's rate limit.
	created, _ := time.Parse(time.RFC3339, h.RFP.Value.CreatedAt) // an invalid time counts as old
	n := Decide(s)
	if n.Bid == nil || created.Before(r.started.Truncate(time.Second)) {
		return false, nil
	}
	if _, err := r.apply(ctx, k, s, n, own); err != nil {
		return false, err
	}
	own.AssumeAbsent(atproto.Key{Collection: lexicons.MarketReceipt, RKey: ours})
	return true, nil
}
