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
	// A problem is reported once it has existed for usualDelay within one window, even with interruptions.
	usualDelay, window = 5 * time.Minute, 30 * time.Minute
	// urgentDelay applies to a deadline or a loss. It lets the controllers finish their related writes.
	urgentDelay = 3 * time.Second
	// endDelay is how long a subject must at least be well for its problem to have ended. It bridges the gaps between retries.
	endDelay = 2 * time.Minute
	// batchInterval is the shortest time between two messages, unless the second is urgent.
	batchInterval = time.Minute
	// reminderInterval is how often a problem that continues is reported again.
	reminderInterval = 24 * time.Hour
)

// schedule decides what to report, without I/O.
type schedule struct {
	// entries contains the problems that have not ended, or that existed within the window, by key.
	entries  map[string]*entry
	lastSent time.Time
}

type entry struct {
	// spans lists the recent periods in which the problem existed. The last one continues while present is true.
	spans   []span
	present bool
	// doubtedAt is the last time at which the problem existed, or its subject was not known to be well.
	doubtedAt time.Time
	// reported is the problem as the owner knows it, or nil.
	reported *problem.Problem
	// reportedAt is the time of the last message about the problem or its end.
	reportedAt time.Time
}

type span struct{ from, to time.Time }

// see records that the problem exists.
func (e *entry) see(now time.Time) {
	if !e.present {
		e.spans = append(e.spans, span{from: now})
	}
	e.spans[len(e.spans)-1].to, e.present, e.doubtedAt = now, true, now
	e.spans = slices.DeleteFunc(e.spans, func(s span) bool { return now.Sub(s.to) > window })
}

// durationSince returns how long the problem has existed since a time.
func (e *entry) durationSince(start time.Time) (total time.Duration) {
	for _, s := range e.spans {
		total += max(min(s.to.Sub(s.from), s.to.Sub(start)), 0)
	}
	return total
}

// quietPeriod returns how long the subject must be well. It is longer for a problem that keeps returning.
func (e *entry) quietPeriod() time.Duration {
	period := endDelay
	for i := 1; i < len(e.spans); i++ {
		period = max(period, 2*e.spans[i].from.Sub(e.spans[i-1].to))
	}
	return min(period, window)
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

// next records the current problems, and returns what is due. The function recovered is that of the workspace.
// Delays count only the time since the last wake-up.
func (s *schedule) next(problems []problem.Problem, recovered func(*problem.Problem) bool, now, wokeAt time.Time) (due batch) {
	waiting, current := map[problem.Subject]bool{}, map[string]bool{}
	var remind bool
	for _, p := range problems {
		e := cmp.Or(s.entries[p.Key()], &entry{})
		s.entries[p.Key()], current[p.Key()] = e, true
		e.see(now)
		start := slices.MaxFunc([]time.Time{now.Add(-window), wokeAt, e.reportedAt}, time.Time.Compare)
		switch {
		case e.reported == nil && e.durationSince(start) < delayOf(p):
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
		e := s.entries[key]
		e.present = current[key]
		switch quiet := min(now.Sub(e.doubtedAt), now.Sub(wokeAt)); {
		case e.present:
		case e.reported == nil:
			if quiet > window {
				delete(s.entries, key)
			}
		case !recovered(e.reported):
			e.doubtedAt = now
		case quiet >= e.quietPeriod() && !waiting[e.reported.Subject]: // Otherwise, the owner would think that the object has recovered.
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
		e := s.entries[p.Key()]
		e.reported, e.reportedAt = nil, now
	}
}

// open returns the reported problems that have not ended, ordered by key.
func (s *schedule) open() (problems []problem.Problem) {
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		if p := s.entries[key].reported; p != nil {
			problems = append(problems, *p)
		}
	}
	return problems
}

// count returns the number of problems for the heading of a message. If a reported problem has neither ended nor
// been replaced by another one of its subject, it still counts.
func (s *schedule) count(problems, ended []problem.Problem) int {
	count := len(problems)
	for _, p := range s.open() {
		sameSubject := func(other problem.Problem) bool { return other.Subject == p.Subject }
		if !slices.ContainsFunc(problems, sameSubject) && !slices.ContainsFunc(ended, sameSubject) {
			count++
		}
	}
	return count
}

// resume takes over a problem that an earlier process has reported. If it lasts, a reminder follows after the usual delay.
func (s *schedule) resume(p problem.Problem, now time.Time) {
	s.entries[p.Key()] = &entry{reported: &p, doubtedAt: now, reportedAt: now.Add(usualDelay - reminderInterval)}
}
