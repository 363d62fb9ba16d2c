package requester

import (
	"context"
	"errors"
	"slices"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// follow subscribes to the records that the attempt is waiting for. Call it before writing a record
// that bidders respond to.
//
// The result is true if the subscription has had no gap since the last observation. Every change
// since then is certain to enqueue the contract. A gap is possible if namedBidders does not include
// the winner.
func (r *contractReconciler) follow(k Key, c *v1alpha1.ComputeContract) (notified bool) {
	a := c.Status.Attempt
	if a == nil {
		return false
	}
	d := decider{Rules: r.rules(), Observed: &Observed{Contract: c}, a: a}
	r.observeVouches(d.Observed)
	asked, key := d.namedBidders(), market.BidKey(a.RFP.URI)
	switch {
	case a.Bid != nil:
		r.Follow(k, key, []string{c.Status.Winner})
		return a.ClosedAt == nil && slices.Contains(asked, c.Status.Winner)
	case a.ClosedAt != nil:
		return false // the next attempt must read the bids
	case d.admitsAnyBidder():
		r.Follow(k, key, append(asked, Anybody))
	default:
		r.Follow(k, key, asked)
	}
	return true
}

// observe reads the state that the contract's current step depends on.
func (r *contractReconciler) observe(ctx context.Context, c *v1alpha1.ComputeContract) (s *Observed, err error) {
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
	r.observeVouches(s)
	switch {
	case a == nil:
		if r.Secrets != nil && c.Status.Phase == v1alpha1.ComputePending {
			_, s.SecretErr = secretOf(ctx, r.Secrets, framework.WorkspaceOf(c), c)
		}
		return s, nil
	case startsRelease(c):
		s.ReceiptRead = false // it is read after the release is written
		return s, ctx.Err()
	case a.Bid != nil:
		if err := r.observeWinner(ctx, c, s); err != nil {
			return nil, err
		}
		r.observePowerSupport(ctx, c, s)
	case a.ClosedAt == nil:
		r.observeBids(ctx, c, s)
		if err := r.observeHeldPorts(ctx, c, s); err != nil {
			return nil, err
		}
	}
	r.observeDirectory(ctx, c, s)
	return s, ctx.Err()
}

// startsRelease reports whether the user has released an accepted guest whose attempt is still
// open, and no final backup is pending. The next decision will then close the attempt, regardless of
// the receipt's content.
func startsRelease(c *v1alpha1.ComputeContract) bool {
	return compute.ReleaseRequested(c) && c.Status.Receipt != nil && c.Status.Attempt != nil && c.Status.Attempt.ClosedAt == nil && !compute.AwaitsFinalBackup(c)
}

// observeVouches fills in s.Vouched with the bidders that the contract's account has vouched for.
// If the contract has a Secret or data, vouching for a bidder has no effect.
func (r *contractReconciler) observeVouches(s *Observed) {
	c := s.Contract
	if !slices.Contains(r.rules().Bidders, market.Vouched) || len(c.Spec.BidderDIDs) > 0 || confidential(c) {
		return
	}
	var known bool
	switch {
	case c.Status.Attempt != nil:
		s.Vouched, known = r.Vouches(c.Status.Attempt.DID)
	case s.Account != nil:
		s.Vouched, known = r.Vouches(s.Account.DID)
	}
	s.VouchesPending = !known
}

// observeWinner reads the winner's receipt and bid. If the attempt is closed, these records decide
// whether another attempt starts. In that case, observeWinner resolves the winner's DID again, so
// that it reads from the winner's current PDS.
func (r *contractReconciler) observeWinner(ctx context.Context, c *v1alpha1.ComputeContract, s *Observed) error {
	a, did := c.Status.Attempt, c.Status.Winner
	read := r.Remote.Read
	if a.ClosedAt != nil {
		read = r.Remote.ReadFresh
	}
	key := atproto.Key{Collection: lexicons.MarketReceipt, RKey: market.BidKey(a.RFP.URI)}
	rec, err := read(ctx, did, key)
	if a.ClosedAt != nil && compute.MayHaveRun(c) && errors.Is(err, atproto.ErrDirectoryUnavailable) {
		rec, err = r.Remote.Read(ctx, did, key) // No attempt follows, and a stale receipt only delays the end.
	}
	if err != nil {
		s.ReceiptRead = false // the state of the receipt is unknown
		s.HostOutage = outageOfWinner(c, err)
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
	if bid, err := r.Remote.Read(ctx, did, key); err == nil {
		s.Withdrawn = bid == nil || bid.CID != a.Bid.CID
	}
	return ctx.Err()
}

// observeBids reads the bids of the known bidders. It also reads a bidder's offering record in two
// cases:
//   - The contract requires a feature.
//   - The bidder has not bid within bidWindow. The offering record lets the status explain why.
func (r *contractReconciler) observeBids(ctx context.Context, c *v1alpha1.ComputeContract, s *Observed) {
	a := c.Status.Attempt
	d := decider{Rules: r.rules(), Observed: s, a: a}
	key := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(a.RFP.URI)}
	asked := d.namedBidders()
	if d.admitsAnyBidder() {
		asked = append(asked, r.Announced(key.RKey)...)
	}
	var silent []string
	bids, failures := r.Remote.ReadEach(ctx, asked, key)
	if len(bids) == 0 && !d.admitsAnyBidder() {
		s.HostOutage = outageOfBidders(asked, failures)
	}
	for _, did := range asked {
		rec, read := bids[did]
		delete(bids, did) // the list may contain duplicates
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
	var hosts []string
	if s.Early = s.Now.Before(a.StartedAt.Add(bidWindow)); !s.Early {
		hosts = silent
	}
	if r.OwnShortage != nil && slices.Contains(hosts, a.DID) {
		workspace, size := framework.WorkspaceOf(c), recovery.RequestOf(c, a).Size
		s.OwnShortage = r.OwnShortage(workspace, a.DID, "", size)
		s.OwnShortageStays = r.OwnShortage(workspace, a.DID, r.Predecessor(c), size) != ""
	}
	if requiresFeature(c) {
		for _, b := range s.Bids {
			hosts = append(hosts, b.DID)
		}
	}
	if len(hosts) == 0 {
		return
	}
	s.Offerings = map[string]*socialweb.MarketOffering{}
	offerings, _ := r.Remote.ReadEach(ctx, hosts, atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"})
	for did, rec := range offerings {
		s.Offerings[did] = nil
		if rec != nil {
			s.Offerings[did], _ = market.Decode[socialweb.MarketOffering](lexicons.MarketOffering, rec)
		}
	}
}
