package bidder

import (
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const (
	// noticePeriod is the grace period after a heartbeat expires. It is also how long the bidder
	// must continuously observe a problem before it deletes the guest.
	noticePeriod = 24 * time.Hour
	// noticeInterval is the requeue interval while a guest's receipt announces that the guest will
	// be deleted.
	noticeInterval = 6 * time.Hour
	// livenessGrace is the age at which a guest becomes subject to liveness checks.
	livenessGrace = time.Hour
	// maxOutageBackoff is the maximum backoff while a requester has a guest and the requester's
	// repository cannot be read. The limit is short, because the requester may release the guest
	// during the outage.
	maxOutageBackoff = 15 * time.Minute
)

// reasonUnreachable is the public reason of a notice to a requester whose current records are unknown.
const reasonUnreachable = "the requester's repository is unreachable"

// young reports whether the time since the guest was claimed is shorter than livenessGrace.
func (s *Observed) young() bool {
	at, err := time.Parse(time.RFC3339, s.Receipt.Value.CreatedAt)
	return err == nil && s.Now.Sub(at).Abs() < livenessGrace
}

// checkLiveness handles a requester that appears to be gone. It first publishes a notice in the
// receipt, and deletes the guest when the notice expires. The deadline survives a restart because
// it is in the receipt. The requester can cancel the notice by writing the missing record.
func (s *Observed) checkLiveness() Decision {
	why, timeout := s.livenessProblem(s.Remote)
	if why == "" {
		next := s.syncReceipt(nil, nil)
		if s.Remote.Err != nil && next.Receipt == nil {
			next.RequeueAt = s.Now.Add(maxOutageBackoff)
		}
		return next
	}
	r := s.Receipt.Value
	if r.EndsAt == nil || r.Reason == nil || legacyReasons.Replace(*r.Reason) != why {
		return s.syncReceipt(new(s.Now.Add(timeout).UTC().Format(time.RFC3339)), &why)
	}
	at, err := time.Parse(time.RFC3339, *r.EndsAt)
	if err == nil && !s.Now.Before(at) && s.Now.Sub(s.Remote.Since) >= noticePeriod {
		return s.end(absentFactor)
	}
	if s.Remote.Err != nil {
		return Decision{RequeueAt: s.Now.Add(maxOutageBackoff)}
	}
	return Decision{RequeueAt: s.Now.Add(noticeInterval)}
}

// livenessProblem returns the reason why the requester appears to be gone, and how long to tolerate
// the problem. The reason is empty if the requester is alive.
//
// The requester's clock can affect when the bidder publishes a deletion notice. It cannot affect
// how long the notice lasts. A new heartbeat restarts or cancels the notice.
func (s *Observed) livenessProblem(h *RequesterState) (why string, timeout time.Duration) {
	unheard := time.Duration(*s.Offer.Spec.KeepUnreachableSeconds) * time.Second
	switch {
	case s.young():
		return "", 0
	case h.Err != nil:
		return reasonUnreachable, unheard
	case h.Award == nil || !market.Same(h.Award.Value.Bid, s.bidOf()):
		return "the requester has no award for the guest", unheard
	case h.Heartbeat == nil:
		return "the requester has no heartbeat", unheard
	}
	heartbeat := h.Heartbeat.Value
	term := time.Duration(heartbeat.TermSeconds) * time.Second
	at, err := time.Parse(time.RFC3339, heartbeat.RefreshedAt)
	if err == nil && s.Now.Sub(at).Abs() < term/2 {
		return "", 0
	}
	if h.MayHaveMoved {
		return reasonUnreachable, max(unheard, term+noticePeriod)
	}
	return "the requester has sent no heartbeat since " + heartbeat.RefreshedAt, term + noticePeriod
}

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
func (s *Observed) syncReceipt(endsAt, reason *string) Decision {
	r, d := *s.Receipt.Value, s.Deployment
	r.EndsAt, r.Reason = endsAt, reason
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
			r.EndsAt, r.Reason = new(g.EndsAt.UTC().Format(time.RFC3339)), &g.Reason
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
		r.EndsAt = new(s.stamp())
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

// legacyReasons translates the deletion notices of earlier versions to the current wording. If the
// reason in a receipt changes, the notice period starts over. Therefore, add a pair here when you
// reword a reason in livenessProblem.
var legacyReasons = strings.NewReplacer(
	"the requester can't be read", reasonUnreachable,
	"the requester has no award for it", "the requester has no award for the guest",
	"the requester has no sign of life", "the requester has no heartbeat",
	"the requester gives no sign of life since ", "the requester has sent no heartbeat since ",
)
