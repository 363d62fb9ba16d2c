package requester

import (
	"context"
	"slices"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// follow the records that the open attempt waits for, before anything is written that they may
// answer. It tells whether each of them wakes us that is written or deleted from the last look
// on: a bidder that nobody has named was followed by what is said of all.
func (r *contractReconciler) follow(k Key, c *v1alpha1.ComputeContract) (wakes bool) {
	a := c.Status.Attempt
	if a == nil {
		return false
	}
	d := decision{Rules: r.Rules, Observed: &Observed{Contract: c}, a: a}
	asked, key := d.asked(), market.BidKey(a.RFP.URI)
	switch {
	case a.Bid != nil:
		r.Follow(k, key, []string{c.Status.Winner})
		return a.ClosedAt == nil && slices.Contains(asked, c.Status.Winner)
	case a.ClosedAt != nil:
		return false // what the next attempt needs is looked up
	case d.anybody():
		r.Follow(k, key, append(asked, Anybody))
	default:
		r.Follow(k, key, asked)
	}
	return true
}

// look at what others say, as far as it matters now.
func (r *contractReconciler) look(ctx context.Context, c *v1alpha1.ComputeContract) (s *Observed, err error) {
	s = &Observed{Contract: c, Now: r.Clock.Now(), ReceiptRead: true}
	a := c.Status.Attempt
	if a == nil || a.ClosedAt != nil { // a new attempt may follow
		if s.Account, s.NoAccount, err = r.API.Account(ctx, c); err != nil {
			return nil, err
		}
		if s.Authority, err = r.API.Authority(ctx, c); err != nil {
			return nil, err
		}
	}
	switch {
	case a == nil:
		if r.Secrets != nil && c.Status.Phase == v1alpha1.ComputePending {
			_, s.SecretErr = secretOf(ctx, r.Secrets, reconcile.WorkspaceOf(c), c)
		}
		return s, nil
	case a.Bid != nil:
		return s, r.lookAtWinner(ctx, c, s)
	case a.ClosedAt == nil:
		r.lookForBids(ctx, c, s)
	}
	return s, ctx.Err()
}

// lookAtWinner reads what became of the award. Once an attempt is closed, the next depends
// on it: then the receipt is looked for where the bidder lives now.
func (r *contractReconciler) lookAtWinner(ctx context.Context, c *v1alpha1.ComputeContract, s *Observed) error {
	a, did := c.Status.Attempt, c.Status.Winner
	read := r.Others.Read
	if a.ClosedAt != nil {
		read = r.Others.ReadFresh
	}
	key := atproto.Key{Collection: lexicons.MarketReceipt, RKey: market.BidKey(a.RFP.URI)}
	rec, err := read(ctx, did, key)
	if err != nil {
		s.ReceiptRead = false // an outage, which says nothing
		return ctx.Err()
	}
	if rec != nil {
		v, err := market.Decode[socialweb.MarketReceipt](key.Collection, rec)
		s.InvalidReceipt = err != nil
		if s.ReceiptRead = err == nil; s.ReceiptRead {
			s.Receipt = &Receipt{market.Ref{Uri: market.URI(did, key), Cid: rec.CID}, v}
		}
	}
	if rec != nil || a.ClosedAt != nil || c.Status.Receipt != nil {
		return nil
	}
	key.Collection = lexicons.MarketBid
	if bid, err := r.Others.Read(ctx, did, key); err == nil {
		s.Withdrawn = bid == nil || bid.CID != a.Bid.CID
	}
	return ctx.Err()
}

// lookForBids reads those of the bidders that are known; who hasn't bid for some time may
// say why by what it offers.
func (r *contractReconciler) lookForBids(ctx context.Context, c *v1alpha1.ComputeContract, s *Observed) {
	a := c.Status.Attempt
	d := decision{Rules: r.Rules, Observed: s, a: a}
	key := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(a.RFP.URI)}
	asked := d.asked()
	if d.anybody() {
		asked = append(asked, r.Announced(key.RKey)...)
	}
	var silent []string
	bids := r.Others.ReadEach(ctx, asked, key)
	for _, did := range asked {
		rec, read := bids[did]
		delete(bids, did) // it may be named twice
		if rec == nil {
			if read {
				silent = append(silent, did)
			} else if r.AddressRefused != nil && r.AddressRefused(did) {
				s.PrivateBidders = append(s.PrivateBidders, did)
			}
			continue
		}
		if v, err := market.Decode[socialweb.MarketBid](key.Collection, rec); err == nil {
			s.Bids = append(s.Bids, Bid{market.Ref{Uri: market.URI(did, key), Cid: rec.CID}, did, v})
		}
	}
	if s.Now.Before(a.StartedAt.Add(bidWindow)) || len(silent) == 0 {
		return
	}
	s.Offerings = map[string]*socialweb.MarketOffering{}
	for did, rec := range r.Others.ReadEach(ctx, silent, atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"}) {
		s.Offerings[did] = nil
		if rec != nil {
			s.Offerings[did], _ = market.Decode[socialweb.MarketOffering](lexicons.MarketOffering, rec)
		}
	}
}
