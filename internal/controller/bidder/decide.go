package bidder

import (
	"cmp"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// maxOpenAge is how long the bidder keeps a bid while the requester's repository cannot be read.
// The same limit applies to a claim that has no guest yet. The limit is longer than every
// requester's timeout.
const maxOpenAge = 48 * time.Hour

// Decide returns the next action for a request.
func Decide(s *Observed) Decision {
	n := s.decide()
	next, missed := s.nextEnd()
	if next != nil && s.Now.Before(next.at) && (n.RequeueAt.IsZero() || next.at.Before(n.RequeueAt)) {
		n.RequeueAt = next.at
	}
	if at := s.startDeadline(); s.Now.Before(at) && (n.RequeueAt.IsZero() || at.Before(n.RequeueAt)) {
		n.RequeueAt = at
	}
	if n.Problem = cmp.Or(n.Problem, missed); n.Problem == "" && needsRebuild(s.Deployment) {
		n.Problem = reasonLedgerAhead
	}
	return n
}

// decide chooses the next action. It first checks the cases that need only the bidder's records and
// the deployment. These cases therefore work even while the requester is unreachable.
func (s *Observed) decide() Decision {
	r, d := s.Receipt, s.Deployment
	switch {
	case s.Unlinked != nil:
		return s.link()
	case s.reportedLost():
		return s.setState(market.ReceiptFailed, "the guest is lost")
	case d != nil && awaitsLedger(d) && (r == nil || !market.IsFinal(r.Value.State)):
		return Decision{Problem: reasonDeploymentMissing}
	case r != nil && r.Value.Claimant != claimant(s.Offer):
		return s.decideForeignClaim()
	case r != nil && market.IsFinal(r.Value.State):
		return s.decideFinal()
	case d != nil && d.DeletionTimestamp != nil:
		return Decision{} // the receipt is updated after the deletion completes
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

// decideFinal handles a request whose receipt is final.
func (s *Observed) decideFinal() Decision {
	switch {
	case s.Deployment == nil:
		return correctKeptUntil(s.Offer, s.Guests, *s.Receipt.Value, s.Now)
	case s.Deployment.DeletionTimestamp != nil:
		return Decision{}
	}
	return s.endFinished()
}

// decideByAward handles the cases that depend on the requester's records.
func (s *Observed) decideByAward() Decision {
	if s.Remote == nil {
		return Decision{ReadRequester: true}
	}
	r, d := s.Receipt, s.Deployment
	switch award := s.Remote.Award; {
	case award != nil && award.Value.Release != nil:
		return s.release()
	case d != nil && s.powerOutdated():
		return Decision{SetPower: withPower(d, award.Value)}
	case d != nil:
		return s.checkLiveness()
	case r != nil:
		return s.createGuest()
	case !serves(s.Offer, s.Requester) && slices.Contains(s.Offer.Spec.Requesters, market.Vouched):
		return Decision{Retry: true} // the vouches have not been read yet
	case award != nil && s.Bid != nil && market.Same(award.Value.Bid, &s.Bid.Ref):
		return s.claim()
	case award != nil:
		return Decision{Withdraw: s.Bid != nil} // another bidder won
	}
	return s.bid()
}

// run updates the receipt of an existing guest. Once the receipt is current, the method
// deletes the guest if the guest has failed or a scheduled end is due. The result is nil if the
// next step depends on the requester's records.
func (s *Observed) run() *Decision {
	r := s.Receipt.Value
	if r.State == market.ReceiptHeld && s.Deployment.Status.DiagnosticCode == codeIdentityUsed {
		return &Decision{Delete: true} // the ledger shows that the guest was already deleted
	}
	if n := s.syncReceipt(r.EndsAt, r.Reason, r.Absence); n.Receipt != nil {
		return &n
	}
	next, _ := s.nextEnd()
	switch due := next != nil && !s.Now.Before(next.at); {
	case due && r.State == market.ReceiptClaimed:
		// The receipt must become final first. Otherwise the claim would get a new deployment.
		return new(s.setState(market.ReceiptFailed, next.reason))
	case due, s.Deployment.Status.Phase == v1alpha1.DeploymentFailed:
		return new(s.end())
	}
	return nil
}

// claimant returns the identifier of this installation in claims, which is the offer's UID.
func claimant(o *v1alpha1.ComputeOffer) string { return string(o.UID) }

// decideForeignClaim handles a request that was claimed by another installation of the same
// account. Normally, this installation has no guest for such a request. However, this installation
// may have claimed the request too, and then lost its claim in a restore from a backup. In that
// case it can have a guest, and the requester may be using that guest.
func (s *Observed) decideForeignClaim() Decision {
	switch {
	case s.Deployment == nil && s.predatesOffer():
		return Decision{Problem: reasonUnknownClaimant, RequeueAt: s.Now.Add(noticeInterval)}
	case s.Deployment == nil || s.Deployment.DeletionTimestamp != nil:
		return Decision{}
	case s.hostsReceiptGuest():
		r := *s.Receipt.Value
		r.Claimant = claimant(s.Offer)
		return Decision{Receipt: &r}
	case s.Remote == nil:
		return Decision{ReadRequester: true}
	}
	if award := s.Remote.Award; award != nil && award.Value.Release != nil {
		return s.end()
	}
	// Normally, the bidder announces a guest's deletion in the receipt. Here it deletes the guest
	// without that notice, because another installation owns the receipt.
	switch a := s.absenceOf(s.Remote); {
	case a.cause == notAbsent:
		return Decision{}
	case s.Now.Sub(s.Remote.Since) >= a.timeout:
		return s.endAbandoned()
	}
	return Decision{RequeueAt: s.Now.Add(noticeInterval)}
}

// release deletes the guest of a released award, and then updates the receipt.
func (s *Observed) release() Decision {
	switch {
	case s.Deployment != nil:
		return s.endFinished()
	case s.Receipt != nil:
		return s.setState(market.ReceiptReleased, "")
	}
	return Decision{Withdraw: s.Bid != nil}
}

// bid places or withdraws the bid for a request that has no award yet.
func (s *Observed) bid() Decision {
	h := s.Remote
	if h.Err != nil {
		if s.Bid != nil && s.old(s.Bid.Value.CreatedAt) {
			return Decision{Withdraw: true}
		}
		return Decision{Retry: true}
	}
	if h.RFP == nil {
		return Decision{Withdraw: s.Bid != nil}
	}
	switch {
	case h.undeletes() && h.Disk == nil:
		return Decision{Declined: admits(h.RFP.Value, s.DID)} // If a bid exists, another installation of the account wrote it.
	case h.undeletes(): // Only this host has the disk, so it always bids, and reports any refusal in the receipt.
	case Unfit(s.Offer, s.DID, s.Requester, h.RFP.Value) != "" || h.Full != "":
		return Decision{Withdraw: s.Bid != nil, Declined: admits(h.RFP.Value, s.DID)}
	}
	if s.Bid != nil && market.Same(s.Bid.Value.Rfp, &h.RFP.Ref) {
		return Decision{} // the bid keeps its price even if the offer has changed
	}
	bid := &socialweb.MarketBid{Rfp: &h.RFP.Ref, Price: priceOf(s.Offer), CreatedAt: s.stamp(), Undeletes: h.RFP.Value.Undeletes}
	bid.Architecture, bid.Isolation = platformOf(s.Offer, imageOf(s.Offer, h.RFP.Value))
	return Decision{Bid: bid}
}

// claim returns a decision to claim the award that accepts this bidder's bid. The bidder creates
// the guest only after it has persisted the claim and read the award again.
func (s *Observed) claim() Decision {
	h := s.Remote
	switch {
	case h.RFP == nil || !market.Same(s.Bid.Value.Rfp, &h.RFP.Ref) || !market.Same(h.Award.Value.Rfp, &h.RFP.Ref):
		return s.setState(market.ReceiptFailed, "the request has changed since the bid")
	case h.undeletes() && h.Disk == nil && serves(s.Offer, s.Requester):
		return Decision{} // Another installation of the account has the disk.
	case s.Offer.DeletionTimestamp != nil || s.Offer.Spec.Drain != nil:
		return s.setState(market.ReceiptFailed, s.withdrawnReason())
	case !serves(s.Offer, s.Requester):
		return s.setState(market.ReceiptFailed, "the offer no longer admits the requester")
	case h.Full != "":
		return s.setState(market.ReceiptFailed, h.Full)
	}
	return s.setState(market.ReceiptClaimed, "")
}

// createGuest creates the deployment for a claim if the award is still valid.
func (s *Observed) createGuest() Decision {
	h, r := s.Remote, s.Receipt.Value
	switch {
	case s.Refused != "":
		return s.setState(market.ReceiptFailed, s.Refused)
	case s.Offer.DeletionTimestamp != nil || s.Offer.Spec.Drain != nil:
		return s.setState(market.ReceiptFailed, s.withdrawnReason())
	case h.Err != nil || h.Award == nil || h.RFP == nil:
		if s.old(r.CreatedAt) {
			return s.setState(market.ReceiptFailed, "the award can't be read")
		}
		return Decision{Retry: true}
	case !market.Same(h.Award.Value.Bid, r.Bid) || !market.Same(&h.RFP.Ref, r.Rfp) || imageOf(s.Offer, h.RFP.Value) == nil:
		return s.setState(market.ReceiptFailed, "the award, the request or the offer has changed")
	case h.undeletes() && r.Disk == nil:
		return s.setState(market.ReceiptFailed, "the claim names no kept disk")
	case h.undeletes():
		return Decision{Create: withPower(undeleteDeployment(s.Offer, h.RFP.Value, r), h.Award.Value)}
	}
	return Decision{Create: withPower(Deployment(s.Offer, s.Requester, h.RFP.Value, r), h.Award.Value)}
}

// restore recreates the receipt of a running guest after the account was restored from a backup.
func (s *Observed) restore() Decision {
	rfp, bid := refsOf(s.Deployment, s.DID)
	if rfp == nil {
		return Decision{} // the deployment was not created from an award
	}
	r := &socialweb.MarketReceipt{Claimant: claimant(s.Offer), State: market.ReceiptClaimed, CreatedAt: s.stamp(), Rfp: rfp, Bid: bid}
	if id := s.Deployment.Spec.KeptDisk; id != "" {
		r.Disk = &socialweb.MarketReceipt_Disk{Id: id}
	}
	return Decision{Receipt: r}
}

// old reports whether a timestamp is invalid or older than maxOpenAge.
func (s *Observed) old(createdAt string) bool {
	at, err := time.Parse(time.RFC3339, createdAt)
	return err != nil || s.Now.Sub(at) > maxOpenAge
}

func (s *Observed) stamp() string { return s.Now.UTC().Format(time.RFC3339) }

// setState returns a decision to write a receipt with the given state. It preserves the references and the
// creation time, and sets endsAt and keptUntil for a final state.
func (s *Observed) setState(state, reason string) Decision {
	r := &socialweb.MarketReceipt{Claimant: claimant(s.Offer), State: state, CreatedAt: s.stamp()}
	if s.Receipt != nil {
		r.Rfp, r.Bid, r.CreatedAt, r.Disk = s.Receipt.Value.Rfp, s.Receipt.Value.Bid, s.Receipt.Value.CreatedAt, s.Receipt.Value.Disk
	} else {
		r.Rfp, r.Bid, r.Disk = s.Remote.Award.Value.Rfp, s.Remote.Award.Value.Bid, s.Remote.Disk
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
	if market.IsFinal(state) && s.Receipt != nil {
		s.describeKept(r)
	}
	return Decision{Receipt: r}
}
