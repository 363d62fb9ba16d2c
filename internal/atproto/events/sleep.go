package events

import (
	"context"
	"time"

	"k8s.io/utils/clock"
)

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, clk clock.Clock, d time.Duration) bool {
	t := clk.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C():
		return true
	case <-ctx.Done():
		return false
	}
}
