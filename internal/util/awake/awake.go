// Package awake handles time on a machine that sleeps.
//
// During sleep, the wall clock advances while Go's monotonic clock and timers stop. Go compares two
// results of time.Now by the monotonic clock, but compares a stored or parsed time by the wall
// clock. Which clock is correct depends on the purpose:
//
//   - Something that expires, such as a heartbeat or a rate limit, also expires during sleep. Use
//     Elapsed, Reached, Remaining and QueueClock.
//   - A failure cannot be observed during sleep, so a timeout that ends a guest must not count the
//     time asleep. Use a Tracker.
package awake

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// Elapsed returns the duration between two times, including any sleep. If both times have a
// monotonic reading, setting the wall clock back does not shorten the result.
func Elapsed(since, now time.Time) time.Duration {
	return max(now.Sub(since), now.Round(0).Sub(since.Round(0)))
}

// Reached reports whether a deadline has passed, counting any sleep.
func Reached(deadline, now time.Time) bool { return Elapsed(deadline, now) >= 0 }

// Remaining returns the time until a deadline, counting any sleep, or zero if the deadline has passed.
func Remaining(deadline, now time.Time) time.Duration { return -min(Elapsed(deadline, now), 0) }

// Slept returns how long the machine slept between two times. This is the elapsed wall time minus
// the elapsed monotonic time. The result is negative if the wall clock was set back. It is zero
// unless both times have a monotonic reading.
func Slept(since, now time.Time) time.Duration {
	return now.Round(0).Sub(since.Round(0)) - now.Sub(since)
}

// QueueClock returns the clock for a delaying work queue. The returned clock advances during sleep,
// and does not go back when the wall clock is set back. Do not compare its times with those of
// another clock. The queue already checks its earliest item every ten seconds, so it finds overdue
// items soon after a wake-up.
func QueueClock(c clock.WithTicker) clock.WithTicker {
	return &queueClock{WithTicker: c, last: c.Now()}
}

// minSetBack is the threshold for detecting that the wall clock was set back. The wall clock must
// fall this far behind the monotonic clock. The threshold exceeds the normal jitter between the two
// clocks.
const minSetBack = time.Second

type queueClock struct {
	clock.WithTicker

	mu      sync.Mutex // guards the fields below
	last    time.Time
	setBack time.Duration
}

// Now implements clock.PassiveClock.
func (c *queueClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.WithTicker.Now()
	if back := -Slept(c.last, now); back >= minSetBack {
		c.setBack += back
	}
	c.last = now
	return now.Round(0).Add(c.setBack)
}

// Since implements clock.PassiveClock.
func (c *queueClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }
