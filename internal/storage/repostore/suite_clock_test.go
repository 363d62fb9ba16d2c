package repostore

import (
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"
)

// cacheClock is the Cacher's clock. It differs from the real clock in four ways:
//
//   - It makes the Cacher poll for etcd compactions every 20 ms instead of every 15 s. (Upstream's
//     tests do not need this, because they access the Cacher's internals.)
//   - The channels that After returns fire when the test ends.
//   - A test can advance the current time.
//   - If etcd has reached the requested resourceVersion, a read waits much longer for the cache.
//     Otherwise the read could fail or fall back to etcd on a busy machine, which some test cases
//     forbid. A read of a future resourceVersion does not wait at all.
type cacheClock struct {
	jumpClock
	made   atomic.Pointer[time.Time] // when the Cacher was constructed; Since does not adjust earlier times
	future atomic.Int64              // the number of running reads of a future resourceVersion

	mu     sync.Mutex
	ended  bool
	afters []chan time.Time
}

// compactionPoll is the period of the Cacher's compactor. No other timer in the Cacher has this
// duration.
const compactionPoll = 15 * time.Second

// readWait is how long a read may wait for the Cacher to reach a resourceVersion.
const readWait = 3 * time.Second

// Since implements clock.PassiveClock. The Cacher uses it to measure how long a read has waited.
func (c *cacheClock) Since(t time.Time) time.Duration {
	d, made := c.jumpClock.Since(t), c.made.Load()
	switch {
	case made == nil || t.Before(*made):
		return d
	case c.future.Load() > 0:
		return max(d, readWait)
	case d < testTimeout:
		return min(d, readWait-1)
	}
	return d
}

// NewTimer implements clock.Clock.
func (c *cacheClock) NewTimer(d time.Duration) clock.Timer {
	return shortenedTimer{c.RealClock.NewTimer(shortened(d))}
}

type shortenedTimer struct{ clock.Timer }

func (t shortenedTimer) Reset(d time.Duration) bool { return t.Timer.Reset(shortened(d)) }

func shortened(d time.Duration) time.Duration {
	if d == compactionPoll {
		return 20 * time.Millisecond
	}
	return d
}

// After implements clock.Clock.
func (c *cacheClock) After(d time.Duration) <-chan time.Time {
	if d == readWait {
		d = testTimeout
	}
	ch := make(chan time.Time, 1)
	time.AfterFunc(d, func() { fire(ch) })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		fire(ch)
	}
	c.afters = append(c.afters, ch)
	return ch
}

// end fires every pending channel that After has returned.
func (c *cacheClock) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	for _, ch := range c.afters {
		fire(ch)
	}
}

func fire(ch chan time.Time) {
	select {
	case ch <- time.Now():
	default:
	}
}
