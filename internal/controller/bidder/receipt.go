package bidder

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// bidOf returns the guest's bid from the receipt, or from the deployment if another installation owns
// the receipt.
func (s *Observed) bidOf() *market.Ref {
	if s.Receipt.Value.Claimant == claimant(s.Offer) {
		return s.Receipt.Value.Bid
	}
	_, bid := refsOf(s.Deployment, s.DID)
	return bid
}

// lost returns the final receipt for a guest whose ManagedDeployment was deleted while the receipt
// was in the state "held".
func (s *Observed) lost() Decision {
	if s.Released {
		return s.setState(market.ReceiptReleased, "")
	}
	r := s.Receipt.Value
	if r.EndsAt != nil && r.Reason != nil {
		if at, err := time.Parse(time.RFC3339, *r.EndsAt); err == nil && !s.Now.Before(at) {
			return s.setState(market.ReceiptFailed, *r.Reason)
		}
	}
	if s.Remote == nil {
		return Decision{ReadRequester: true}
	}
	if a := s.Remote.Award; a != nil && a.Value.Release != nil {
		return s.setState(market.ReceiptReleased, "")
	}
	if !s.keptUntil().IsZero() {
		return s.setState(market.ReceiptFailed, "the host has deleted the guest and kept its disk")
	}
	return s.setState(market.ReceiptFailed, "the guest is lost")
}

// syncReceipt updates the receipt to match the guest. The provider's notice takes precedence over
// the notice in the arguments. A drain or an eviction replaces either notice if it comes first.
// An eviction is a drain of one guest, so both use the same fields of the receipt.
func (s *Observed) syncReceipt(endsAt, reason *string, absence *socialweb.MarketReceipt_Absence) Decision {
	r, d := *s.Receipt.Value, s.Deployment
	r.EndsAt, r.Reason, r.Absence = endsAt, reason, absence
	if r.State == market.ReceiptClaimed && endsAt == nil {
		r.Reason = nil
		if why := delayReason(d); why != "" {
			r.Reason = &why
		}
	}
	if len(d.Status.Guests) > 0 && statusIsCurrent(d) {
		g := &d.Status.Guests[0]
		if g.Phase == v1alpha1.GuestEnded {
			return s.setEnded(g)
		}
		if canBeHeld(g, &r) {
			if r.State == market.ReceiptClaimed && endsAt == nil {
				r.Reason = nil
			}
			s.describe(&r, g)
			s.describePeriod(&r)
			describePower(&r, d)
		}
		if g.EndsAt != nil {
			r.EndsAt, r.Reason, r.Absence = new(g.EndsAt.UTC().Format(time.RFC3339)), &g.Reason, nil
		}
	}
	s.announceEnd(&r)
	if at := s.startDeadline(); d.Status.Phase == v1alpha1.DeploymentFailed || !at.IsZero() && !s.Now.Before(at) {
		why := failureReason(d, r.State == market.ReceiptHeld)
		if r.State != market.ReceiptHeld {
			return s.setState(market.ReceiptFailed, why) // the guest was never handed over, so it has no data
		}
		// The guest may still be running, so first publish only the reason. The receipt becomes
		// final after the guest is deleted.
		if r.Reason = &why; s.Receipt.Value.Reason != nil && *s.Receipt.Value.Reason == why {
			return Decision{}
		}
		r.EndsAt, r.Absence = new(s.stamp()), nil
	}
	if _, cid, err := market.Encode(&r); err == nil && cid == s.Receipt.Ref.Cid {
		return Decision{}
	}
	return Decision{Receipt: &r}
}

// canBeHeld reports whether a guest is in a state that a held receipt can describe.
func canBeHeld(g *v1alpha1.GuestStatus, r *socialweb.MarketReceipt) bool {
	return g.Phase == v1alpha1.GuestRunning ||
		g.Phase == v1alpha1.GuestStopped && len(g.SSHHostKeys) > 0 && (len(g.Endpoints) > 0 || r.State == market.ReceiptHeld)
}

// describe marks the receipt as held, and adds the guest's host keys and endpoints.
func (s *Observed) describe(r *socialweb.MarketReceipt, g *v1alpha1.GuestStatus) {
	r.State, r.SshHostKeys, r.Endpoints = market.ReceiptHeld, g.SSHHostKeys, nil
	for _, e := range g.Endpoints {
		address := e.Address
		if s.Offer.Spec.Address != "" {
			address = s.Offer.Spec.Address
		}
		r.Endpoints = append(r.Endpoints, &socialweb.MarketReceipt_Endpoint{Name: e.Name, Address: address, Port: int64(e.Port)})
	}
}

func (s *Observed) setEnded(g *v1alpha1.GuestStatus) Decision {
	n := s.setState(market.ReceiptEnded, g.Reason)
	if g.ExitCode != nil {
		n.Receipt.ExitCode = new(int64(*g.ExitCode))
	}
	return n
}
