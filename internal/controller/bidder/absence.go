package bidder

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
)

// This file ends the guest of a requester that appears to be gone.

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

// absenceCause is why a requester appears to be gone.
type absenceCause int

const (
	notAbsent absenceCause = iota
	// heartbeatStale is the only cause that shows that the requester itself has stopped. With the
	// others, the requester may be running.
	heartbeatStale
	repositoryUnreadable
	directoryDown
	awardMissing
	heartbeatMissing
)

// absence is what one read shows about a requester. The zero value means that the requester is alive.
type absence struct {
	cause absenceCause
	// heartbeat is the refreshedAt of the heartbeat, or "" if none was read.
	heartbeat string
	// timeout is how long the bidder tolerates the cause.
	timeout time.Duration
}

// reason returns the public explanation.
func (a absence) reason() string {
	switch a.cause {
	case heartbeatStale:
		return "the requester has sent no heartbeat since " + a.heartbeat
	case awardMissing:
		return "the requester has no award for the guest"
	case heartbeatMissing:
		return "the requester has no heartbeat"
	}
	return "the requester's repository is unreachable"
}

// young reports whether the time since the guest was claimed is shorter than livenessGrace.
func (s *Observed) young() bool {
	at, err := time.Parse(time.RFC3339, s.Receipt.Value.CreatedAt)
	return err == nil && s.Now.Sub(at).Abs() < livenessGrace
}

// absenceOf interprets a read of the requester's records. The requester's clock can affect when the
// bidder publishes a notice, but not how long the notice lasts.
func (s *Observed) absenceOf(h *RequesterState) absence {
	unreachable := time.Duration(*s.Offer.Spec.KeepUnreachableSeconds) * time.Second
	switch {
	case s.young():
		return absence{}
	case h.Err != nil:
		return absence{cause: repositoryUnreadable, timeout: unreachable}
	case h.Award == nil || !market.Same(h.Award.Value.Bid, s.bidOf()):
		return absence{cause: awardMissing, timeout: unreachable}
	case h.Heartbeat == nil:
		return absence{cause: heartbeatMissing, timeout: unreachable}
	}
	heartbeat := h.Heartbeat.Value
	term := time.Duration(heartbeat.TermSeconds) * time.Second
	at, err := time.Parse(time.RFC3339, heartbeat.RefreshedAt)
	if err == nil && s.Now.Sub(at).Abs() < term/2 {
		return absence{}
	}
	if h.MayHaveMoved {
		return absence{cause: directoryDown, heartbeat: heartbeat.RefreshedAt, timeout: max(unreachable, term+noticePeriod)}
	}
	return absence{cause: heartbeatStale, heartbeat: heartbeat.RefreshedAt, timeout: term + noticePeriod}
}

// checkLiveness first publishes a notice in the receipt, and deletes the guest when the notice
// expires. The notice survives a restart because it is in the receipt.
func (s *Observed) checkLiveness() Decision {
	a := s.absenceOf(s.Remote)
	if a.cause == notAbsent {
		next := s.syncReceipt(nil, nil, nil)
		if s.Remote.Err != nil && next.Receipt == nil {
			next.RequeueAt = s.Now.Add(maxOutageBackoff)
		}
		return next
	}
	endsAt, notice := s.noticeFor(a)
	if next := s.syncReceipt(new(endsAt.UTC().Format(time.RFC3339)), new(a.reason()), notice); next.Receipt != nil {
		return next
	}
	if since, known := parseTime(notice.UnreachableSince); known && since.Add(a.timeout).After(endsAt) {
		endsAt = since.Add(a.timeout)
	}
	if !s.Now.Before(endsAt) && s.Now.Sub(s.Remote.Since) >= noticePeriod {
		return s.endAbandoned()
	}
	if s.Remote.Err != nil {
		return Decision{RequeueAt: s.Now.Add(maxOutageBackoff)}
	}
	return Decision{RequeueAt: s.Now.Add(noticeInterval)}
}

// noticeFor returns the notice that the receipt must have. Only a sign of life postpones the deadline
// of an existing notice. A new heartbeat is one, even if the requester's clock is wrong.
func (s *Observed) noticeFor(a absence) (endsAt time.Time, notice *socialweb.MarketReceipt_Absence) {
	r := s.Receipt.Value
	endsAt, notice = s.Now.Add(a.timeout), &socialweb.MarketReceipt_Absence{}
	signOfLife := a.heartbeat != "" && (r.Absence == nil || r.Absence.Heartbeat == nil || *r.Absence.Heartbeat != a.heartbeat)
	if announced, known := parseTime(r.EndsAt); known && r.Absence != nil && !signOfLife {
		*notice = *r.Absence
		if a.cause != heartbeatStale || announced.Before(endsAt) { // A notice that began in an outage may be too long.
			endsAt = announced
		}
	}
	if a.heartbeat != "" {
		notice.Heartbeat = &a.heartbeat
	}
	if a.cause == heartbeatStale {
		notice.UnreachableSince = nil
	} else if notice.UnreachableSince == nil {
		notice.UnreachableSince = new(s.stamp())
	}
	return endsAt, notice
}

func parseTime(text *string) (_ time.Time, known bool) {
	if text == nil {
		return time.Time{}, false
	}
	at, err := time.Parse(time.RFC3339, *text)
	return at, err == nil
}
