package awake

import (
	"context"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

const (
	// tickInterval is how often a Tracker reads the clock.
	tickInterval = 10 * time.Second
	// maxGap is the longest time between two readings that does not count as an interruption.
	maxGap = 30 * time.Second
)

// Tracker reports how long the process has run without an interruption. It reads the wall clock
// repeatedly, and treats a large gap between two readings as an interruption. Besides sleep, it
// therefore detects a paused process, a paused virtual machine and a change of the clock.
type Tracker struct {
	clock clock.WithTicker

	mu          sync.Mutex // guards the fields below
	since, last time.Time
}

// NewTracker returns a Tracker. The caller should also start Run. Without it, any long pause
// between two calls of Since counts as an interruption.
func NewTracker(c clock.WithTicker) *Tracker { return &Tracker{clock: c} }

// Since returns the wall time at which the process started or last woke up. The result is correct
// immediately after a wake-up, even before any timer has fired.
func (t *Tracker) Since() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.clock.Now().Round(0)
	if now.Sub(t.last).Abs() > maxGap {
		t.since = now
	}
	t.last = now
	return t.since
}

// Run reads the clock periodically until ctx is canceled.
func (t *Tracker) Run(ctx context.Context) {
	ticker := t.clock.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		t.Since()
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
	}
}
