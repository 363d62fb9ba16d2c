// Package testsleep simulates a machine that sleeps: its wall clock advances while its monotonic clock and
// its timers do not.
package testsleep

import (
	"sync/atomic"
	"time"
	"unsafe"

	"k8s.io/utils/clock"
)

// origin supplies a monotonic reading, which time.Now omits in a synctest bubble.
var origin = time.Now()

// Clock is the clock of a machine that can sleep. Like time.Now, it returns times with a monotonic reading.
type Clock struct {
	// WithTicker supplies the timers, and the time that passes while the machine is awake.
	clock.WithTicker
	slept atomic.Int64
}

// Sleep advances only the wall clock. A negative duration sets it back.
func (c *Clock) Sleep(d time.Duration) { c.slept.Add(int64(d)) }

// Now implements clock.PassiveClock.
func (c *Clock) Now() time.Time {
	slept := time.Duration(c.slept.Load())
	return Reading(c.WithTicker.Now().Add(slept), slept)
}

// Since implements clock.PassiveClock.
func (c *Clock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// Reading simulates time.Now on a machine that has slept. The argument wall is the wall time, and
// slept is the total time that the machine has spent asleep.
func Reading(wall time.Time, slept time.Duration) time.Time {
	awake := origin.Add(wall.Round(0).Sub(origin))
	// A time.Time has a wall reading and a monotonic reading, and the time package cannot change
	// one without the other. Edit the monotonic reading directly: it is the struct's second word.
	t := awake
	(*[2]int64)(unsafe.Pointer(&t))[1] -= int64(slept)
	if awake.Sub(t) != slept || !t.Round(0).Equal(wall.Round(0)) {
		panic("testsleep: the layout of time.Time has changed")
	}
	return t
}
