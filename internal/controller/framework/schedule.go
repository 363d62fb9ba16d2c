package framework

import (
	"sync"
	"time"
)

// schedule stores the requeue time from each key's latest reconcile. The timers of earlier
// reconciles cannot be canceled. When a timer fires, the queue therefore checks the schedule. If
// the key is not due, the queue ignores the timer.
type schedule[K comparable] struct {
	mu sync.Mutex // guards at
	// The "at" field maps each key to its requeue time. The time is zero while the key is being
	// reconciled. A key has no entry if it has no requeue time, or if an event has made it due.
	at map[K]time.Time
}

// markDue makes a key due immediately.
func (l *schedule[K]) markDue(k K) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.at, k)
}

// markDueBy makes a key due no later than t.
func (l *schedule[K]) markDueBy(k K, t time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch at, quiet := l.at[k]; {
	case quiet && at.IsZero():
		delete(l.at, k) // otherwise the running reconcile could postpone it
	case quiet && t.Before(at):
		l.at[k] = t
	}
}

// begin marks the start of a reconcile and returns the zero time. If the key is not due yet, begin
// changes nothing and returns the time at which the key is due.
func (l *schedule[K]) begin(k K, now time.Time) (due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := l.at[k]; now.Before(at) {
		return at
	}
	if l.at == nil {
		l.at = map[K]time.Time{}
	}
	l.at[k] = time.Time{}
	return time.Time{}
}

// end marks the end of a reconcile and stores the key's next requeue time. If that time is zero,
// the next event or retry is processed immediately.
func (l *schedule[K]) end(k K, next time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, quiet := l.at[k]; !quiet {
		return // an event arrived during the reconcile, so the key is due
	}
	if l.at[k] = next; next.IsZero() {
		delete(l.at, k)
	}
}
