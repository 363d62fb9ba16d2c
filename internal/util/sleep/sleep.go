// Package sleep waits for a duration, unless a context ends first.
package sleep

import (
	"context"
	"time"

	"k8s.io/utils/clock"
)

// For waits for d. It returns the cause of ctx if that has ended.
func For(ctx context.Context, d time.Duration) error { return On(ctx, clock.RealClock{}, d) }

// On is like For, with a clock that a test can control. It starts no timer unless d is positive.
func On(ctx context.Context, c clock.Clock, d time.Duration) error {
	if d > 0 {
		timer := c.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C():
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
