package bidder

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const (
	// noticeDay is how long a requester can still be heard after the term of its sign of
	// life has passed, and for how long it is listened to without a break before the end.
	noticeDay = 24 * time.Hour
	// noticeAgain is how often a guest is looked at while its end is announced.
	noticeAgain = 6 * time.Hour
	// silentFor is how old a guest is before its requester's silence means anything.
	silentFor = time.Hour
	// outageAgain is the maximum backoff while the requester of a guest is unreadable. The
	// requester may have released the guest.
	outageAgain = 15 * time.Minute
)

// young tells whether a guest was made lately.
func (s *Observed) young() bool {
	at, err := time.Parse(time.RFC3339, s.Receipt.Value.CreatedAt)
	return err == nil && s.Now.Sub(at).Abs() < silentFor
}

// keep a guest that runs. That nothing is heard of its requester ends it only in the end,
// and the receipt announces it: so the time is known to whoever comes after us, too, and
// the requester can object by writing what is missing.
func (s *Observed) keep() Next {
	why, timeout := s.trouble(s.Heard)
	if why == "" {
		next := s.tell(nil, nil)
		if s.Heard.Err != nil && next.Receipt == nil {
			next.Again = s.Now.Add(outageAgain)
		}
		return next
	}
	r := s.Receipt.Value
	if r.EndsAt == nil || r.Reason == nil || *r.Reason != why {
		return s.tell(new(s.Now.Add(timeout).UTC().Format(time.RFC3339)), &why)
	}
	at, err := time.Parse(time.RFC3339, *r.EndsAt)
	if err == nil && !s.Now.Before(at) && s.Now.Sub(s.Heard.Since) >= noticeDay {
		return Next{Delete: true}
	}
	if s.Heard.Err != nil {
		return Next{Again: s.Now.Add(outageAgain)}
	}
	return Next{Again: s.Now.Add(noticeAgain)}
}

// trouble says what isn't heard of a guest's requester, and how long that is borne; "":
// all is well. The requester's clock only tells when to begin to count: a sign of life that
// it writes anew is another trouble, or none.
func (s *Observed) trouble(h *Heard) (why string, timeout time.Duration) {
	unheard := time.Duration(*s.Offer.Spec.KeepUnreachableSeconds) * time.Second
	switch {
	case s.young():
		return "", 0
	case h.Err != nil:
		return "the requester can't be read", unheard
	case h.Award == nil || !market.Same(h.Award.Value.Bid, s.bidOf()):
		return "the requester has no award for it", unheard
	case h.Sign == nil:
		return "the requester has no sign of life", unheard
	}
	heartbeat := h.Sign.Value
	term := time.Duration(heartbeat.TermSeconds) * time.Second
	at, err := time.Parse(time.RFC3339, heartbeat.RefreshedAt)
	if err == nil && s.Now.Sub(at).Abs() < term/2 {
		return "", 0
	}
	return "the requester gives no sign of life since " + heartbeat.RefreshedAt, term + noticeDay
}

// bidOf the guest: what its receipt says, or its deployment where the receipt isn't ours.
func (s *Observed) bidOf() *market.Ref {
	if s.Receipt.Value.Claimant == claimant(s.Offer) {
		return s.Receipt.Value.Bid
	}
	_, bid := refsOf(s.Deployment, s.DID)
	return bid
}

// lost says why there is no guest any more that was held.
func (s *Observed) lost() Next {
	if s.Released {
		return s.say(market.ReceiptReleased, "")
	}
	r := s.Receipt.Value
	if r.EndsAt != nil && r.Reason != nil {
		if at, err := time.Parse(time.RFC3339, *r.EndsAt); err == nil && !s.Now.Before(at) {
			return s.say(market.ReceiptFailed, *r.Reason)
		}
	}
	if s.Heard == nil {
		return Next{Listen: true}
	}
	if a := s.Heard.Award; a != nil && a.Value.Release != nil {
		return s.say(market.ReceiptReleased, "")
	}
	return s.say(market.ReceiptFailed, "the guest is lost")
}

// tell how the guest is, where the receipt says otherwise. What the provider announces comes
// before our notice.
func (s *Observed) tell(endsAt, reason *string) Next {
	r, d := *s.Receipt.Value, s.Deployment
	r.EndsAt, r.Reason = endsAt, reason
	if len(d.Status.Guests) > 0 {
		g := &d.Status.Guests[0]
		if g.Phase == v1alpha1.GuestEnded {
			return s.sayEnded(g)
		}
		if g.Phase == v1alpha1.GuestRunning {
			s.describe(&r, g)
		}
		if drain := s.drain(); drain != nil {
			r.EndsAt, r.Reason = new(drain.At.UTC().Format(time.RFC3339)), new(drainReason(drain))
		}
		if g.EndsAt != nil {
			r.EndsAt, r.Reason = new(g.EndsAt.UTC().Format(time.RFC3339)), &g.Reason
		}
	}
	if d.Status.Phase == v1alpha1.DeploymentFailed {
		why := "the guest can't be run: " + d.Status.DiagnosticCode
		if r.State != market.ReceiptHeld {
			return s.say(market.ReceiptFailed, why) // it was an empty box at most
		}
		// It may run still: that it has ended is said once it has.
		if r.Reason = &why; s.Receipt.Value.Reason != nil && *s.Receipt.Value.Reason == why {
			return Next{}
		}
		r.EndsAt = new(s.stamp())
	}
	if _, cid, err := market.Encode(&r); err == nil && cid == s.Receipt.Ref.Cid {
		return Next{}
	}
	return Next{Receipt: &r}
}

func drainReason(d *v1alpha1.Drain) string {
	if d.Reason == "" {
		return "the provider ends all guests of the offer"
	}
	return d.Reason
}

// describe a guest that answers.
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

func (s *Observed) sayEnded(g *v1alpha1.GuestStatus) Next {
	n := s.say(market.ReceiptEnded, g.Reason)
	if g.ExitCode != nil {
		n.Receipt.ExitCode = new(int64(*g.ExitCode))
	}
	return n
}
