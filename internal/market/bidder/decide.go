package bidder

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// openMost is how long a bid stands, and a claim without a guest, whose requester can't be
// read: no requester waits that long for either.
const openMost = 48 * time.Hour

// Decide what is next for a request.
func Decide(s *Observed) Next {
	n := s.decide()
	if drain := s.Offer.Spec.Drain; drain != nil && s.Deployment != nil && s.Now.Before(drain.At.Time) && (n.Again.IsZero() || drain.At.Time.Before(n.Again)) {
		n.Again = drain.At.Time
	}
	if s.drainMissed() && n.Problem == "" {
		n.Problem = reasonDrainMissed
	}
	return n
}

// decide what is next but for the time. What follows from our own records and the deployment
// alone comes first: it needs no answer of the requester.
func (s *Observed) decide() Next {
	r, d := s.Receipt, s.Deployment
	switch {
	case s.Unlinked != nil:
		return s.link()
	case d != nil && awaitsLedger(d) && (r == nil || !market.IsFinal(r.Value.State)):
		return Next{Problem: reasonDeploymentMissing}
	case r != nil && r.Value.Claimant != claimant(s.Offer):
		return s.leave()
	case r != nil && market.IsFinal(r.Value.State):
		return Next{Delete: d != nil && d.DeletionTimestamp == nil}
	case d != nil && d.DeletionTimestamp != nil:
		return Next{} // it is being ended: the receipt follows once it is gone
	case r == nil && d != nil:
		return s.restore()
	case d == nil && r != nil && r.Value.State == market.ReceiptHeld && !s.Deleted:
		return s.recreate()
	case d == nil && r != nil && r.Value.State == market.ReceiptHeld:
		return s.lost()
	case d != nil:
		if n := s.run(); n != nil {
			return *n
		}
	}
	return s.decideByAward()
}

// decideByAward decides what depends on the requester's records.
func (s *Observed) decideByAward() Next {
	if s.Heard == nil {
		return Next{Listen: true}
	}
	r, d := s.Receipt, s.Deployment
	switch award := s.Heard.Award; {
	case award != nil && award.Value.Release != nil:
		return s.giveBack()
	case d != nil:
		return s.keep()
	case r != nil:
		return s.make()
	case award != nil && s.Bid != nil && market.Same(award.Value.Bid, &s.Bid.Ref):
		return s.claim()
	case award != nil:
		return Next{Withdraw: s.Bid != nil} // somebody else's bid was taken
	}
	return s.bid()
}

// run a guest: its receipt says how it is, and one that can't be run or whose time has come is
// ended once that says so. Nil: its requester decides what is next.
func (s *Observed) run() *Next {
	r, drain := s.Receipt.Value, s.drain()
	if r.State == market.ReceiptHeld && s.Deployment.Status.DiagnosticCode == codeIdentityUsed {
		return &Next{Delete: true} // the ledger shows that the guest was already deleted
	}
	if n := s.tell(r.EndsAt, r.Reason); n.Receipt != nil {
		return &n
	}
	if s.Deployment.Status.Phase == v1alpha1.DeploymentFailed || drain != nil && !s.Now.Before(drain.At.Time) {
		return &Next{Delete: true}
	}
	return nil
}

// claimant is the name of this installation: the offer's uid, which no other has.
func claimant(o *v1alpha1.ComputeOffer) string { return string(o.UID) }

// leave a request to another installation of the account, which has claimed it. A guest of
// ours is there only if our claim was lost with a backup: it may be the one that is used.
func (s *Observed) leave() Next {
	switch {
	case s.Deployment == nil && s.predatesOffer():
		return Next{Problem: reasonUnknownClaimant, Again: s.Now.Add(noticeAgain)}
	case s.Deployment == nil || s.Deployment.DeletionTimestamp != nil:
		return Next{}
	case s.hostsReceiptGuest():
		r := *s.Receipt.Value
		r.Claimant = claimant(s.Offer)
		return Next{Receipt: &r}
	case s.Heard == nil:
		return Next{Listen: true}
	}
	if award := s.Heard.Award; award != nil && award.Value.Release != nil {
		return Next{Delete: true}
	}
	// Nothing can be announced: the receipt isn't ours.
	why, timeout := s.trouble(s.Heard)
	switch {
	case why == "":
		return Next{}
	case s.Now.Sub(s.Heard.Since) >= timeout:
		return Next{Delete: true}
	}
	return Next{Again: s.Now.Add(noticeAgain)}
}

// giveBack ends the guest of an award that was released, and then says so.
func (s *Observed) giveBack() Next {
	switch {
	case s.Deployment != nil:
		return Next{Delete: true}
	case s.Receipt != nil:
		return s.say(market.ReceiptReleased, "")
	}
	return Next{Withdraw: s.Bid != nil}
}

// bid for a request that nobody has been awarded yet, or take the bid back.
func (s *Observed) bid() Next {
	h := s.Heard
	if h.Err != nil {
		if s.Bid != nil && s.old(s.Bid.Value.CreatedAt) {
			return Next{Withdraw: true}
		}
		return Next{Retry: true}
	}
	if h.RFP == nil {
		return Next{Withdraw: s.Bid != nil}
	}
	if Unfit(s.Offer, s.DID, s.Requester, h.RFP.Value) != "" || h.Full != "" {
		return Next{Withdraw: s.Bid != nil, TurnedAway: admits(h.RFP.Value, s.DID)}
	}
	if s.Bid != nil && market.Same(s.Bid.Value.Rfp, &h.RFP.Ref) {
		return Next{} // it holds, whatever the offer says since
	}
	return Next{Bid: &socialweb.MarketBid{Rfp: &h.RFP.Ref, Price: priceOf(s.Offer), CreatedAt: s.stamp()}}
}

// claim an award of our bid. The guest is made once the claim stands, and the award still.
func (s *Observed) claim() Next {
	h := s.Heard
	switch {
	case h.RFP == nil || !market.Same(s.Bid.Value.Rfp, &h.RFP.Ref) || !market.Same(h.Award.Value.Rfp, &h.RFP.Ref):
		return s.say(market.ReceiptFailed, "the request has changed since the bid")
	case s.Offer.DeletionTimestamp != nil || s.Offer.Spec.Drain != nil:
		return s.say(market.ReceiptFailed, "the offer ends")
	case h.Full != "":
		return s.say(market.ReceiptFailed, h.Full)
	}
	return s.say(market.ReceiptClaimed, "")
}

// make the guest of a claim, if the award still stands.
func (s *Observed) make() Next {
	h, r := s.Heard, s.Receipt.Value
	switch {
	case s.Refused != "":
		return s.say(market.ReceiptFailed, s.Refused)
	case s.Offer.DeletionTimestamp != nil || s.Offer.Spec.Drain != nil:
		return s.say(market.ReceiptFailed, "the offer ends")
	case h.Err != nil || h.Award == nil || h.RFP == nil:
		if s.old(r.CreatedAt) {
			return s.say(market.ReceiptFailed, "the award can't be read")
		}
		return Next{Retry: true}
	case !market.Same(h.Award.Value.Bid, r.Bid) || !market.Same(&h.RFP.Ref, r.Rfp) || imageOf(s.Offer, h.RFP.Value) == nil:
		return s.say(market.ReceiptFailed, "the award, the request or the offer has changed")
	}
	return Next{Create: Deployment(s.Offer, s.Requester, h.RFP.Value, r)}
}

// restore the receipt of a guest that runs: it was lost with a backup of our account.
func (s *Observed) restore() Next {
	rfp, bid := refsOf(s.Deployment, s.DID)
	if rfp == nil {
		return Next{} // it isn't of the market
	}
	return Next{Receipt: &socialweb.MarketReceipt{Claimant: claimant(s.Offer), State: market.ReceiptClaimed, CreatedAt: s.stamp(), Rfp: rfp, Bid: bid}}
}

// old tells whether something of ours has stood for longer than anybody waits.
func (s *Observed) old(createdAt string) bool {
	at, err := time.Parse(time.RFC3339, createdAt)
	return err != nil || s.Now.Sub(at) > openMost
}

func (s *Observed) stamp() string { return s.Now.UTC().Format(time.RFC3339) }

// say makes the next receipt. What it is about, and since when, stays. A final one tells
// when it became so.
func (s *Observed) say(state, reason string) Next {
	r := &socialweb.MarketReceipt{Claimant: claimant(s.Offer), State: state, CreatedAt: s.stamp()}
	if s.Receipt != nil {
		r.Rfp, r.Bid, r.CreatedAt = s.Receipt.Value.Rfp, s.Receipt.Value.Bid, s.Receipt.Value.CreatedAt
	} else {
		r.Rfp, r.Bid = s.Heard.Award.Value.Rfp, s.Heard.Award.Value.Bid
		if r.Rfp.Uri != s.Bid.Value.Rfp.Uri { // never publish a URI that the requester chose
			r.Rfp = s.Bid.Value.Rfp
		}
	}
	if reason != "" {
		r.Reason = &reason
	}
	if market.IsFinal(state) {
		r.EndsAt = new(s.stamp())
	}
	return Next{Receipt: r}
}
