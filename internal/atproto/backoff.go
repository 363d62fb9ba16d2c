package atproto

import (
	"context"
	"math/rand/v2"
	"time"

	"k8s.io/utils/clock"
)

// readBackoff returns the delay before a query is retried. The first delay is 50 to 150 ms, and the
// delay doubles with each attempt. The delays are short because a user is waiting for the result.
func readBackoff(attempt int) time.Duration {
	base := 100 * time.Millisecond << min(attempt-1, 5)
	return base/2 + rand.N(base)
}

// sleep waits for d on clk, or until ctx is done.
func sleep(ctx context.Context, clk clock.Clock, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := clk.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
