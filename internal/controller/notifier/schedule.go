package notifier

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

const (
	// usualDelay is how long a problem must last before it is reported.
	usualDelay = 5 * time.Minute
	// urgentDelay applies to a deadline or a loss. It lets the controllers finish their related writes.
	urgentDelay = 3 * time.Second
	// endDelay is how long a problem must be absent to have ended. It bridges the gaps between retries.
	endDelay = 2 * time.Minute
	// batchInterval is the shortest time between two messages, unless the second is urgent.
	batchInterval    = time.Minute
	reminderInterval = 24 * time.Hour
)

// schedule decides what to report, without I/O.
type schedule struct {
	// entries contains the problems that have not ended, by key.
	entries  map[string]*entry
	lastSent time.Time
}

type entry struct {
	firstSeen, lastSeen time.Time
	// reported is the problem as the owner knows it, or nil.
	reported   *problem.Problem
	reportedAt time.Time
}

// batch is the content of one message.
type batch struct{ appeared, lasting, ended []problem.Problem }

func (b batch) empty() bool { return len(b.appeared)+len(b.lasting)+len(b.ended) == 0 }

func isUrgent(p problem.Problem) bool { return !p.Deadline.IsZero() || p.LostAward != "" }

func delayOf(p problem.Problem) time.Duration {
	if isUrgent(p) {
		return urgentDelay
	}
	return usualDelay
}

// next records the current problems, and returns what is due. Delays count only the time since the last wake-up.
func (s *schedule) next(problems []problem.Problem, now, wokeAt time.Time) (due batch) {
	awakeSince := func(t time.Time) time.Duration { return min(now.Sub(t), now.Sub(wokeAt)) }
	waiting := map[problem.Subject]bool{}
	var remind bool
	for _, p := range problems {
		e := cmp.Or(s.entries[p.Key()], &entry{firstSeen: now})
		s.entries[p.Key()], e.lastSeen = e, now
		switch {
		case e.reported == nil && awakeSince(e.firstSeen) < delayOf(p):
			waiting[p.Subject] = true
		case e.reported == nil || hasWorsened(e.reported, &p, now):
			due.appeared = append(due.appeared, p)
		default:
			due.lasting = append(due.lasting, p)
			remind = remind || awake.Elapsed(e.reportedAt, now) >= reminderInterval
		}
	}
	if !remind {
		due.lasting = nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		switch e := s.entries[key]; {
		case awakeSince(e.lastSeen) < endDelay:
		case e.reported == nil:
			delete(s.entries, key)
		case !waiting[e.reported.Subject]: // Otherwise, the owner would think that the object has recovered.
			due.ended = append(due.ended, *e.reported)
		}
	}
	if awake.Elapsed(s.lastSent, now) < batchInterval && !slices.ContainsFunc(due.appeared, isUrgent) {
		return batch{}
	}
	return due
}

// hasWorsened reports whether a problem has become critical, or has lost half of its remaining time.
// If any earlier deadline counted, a host could cause any number of messages.
func hasWorsened(was, is *problem.Problem, now time.Time) bool {
	switch {
	case was.Severity == problem.Warning && is.Severity == problem.Critical:
		return true
	case is.Deadline.IsZero():
		return false
	case was.Deadline.IsZero():
		return true
	}
	return was.Deadline.After(now) && is.Deadline.Sub(now) < was.Deadline.Sub(now)/2
}

// sent records that the latest result of next was delivered.
func (s *schedule) sent(b batch, now time.Time) {
	s.lastSent = now
	for _, p := range slices.Concat(b.appeared, b.lasting) {
		e := s.entries[p.Key()]
		e.reported, e.reportedAt = &p, now
	}
	for _, p := range b.ended {
		delete(s.entries, p.Key())
	}
}
