package events

import (
	"context"
	"sync"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
)

// logInterval is the minimum time between two messages of a throttledLogger.
const logInterval = 10 * time.Second

// throttledLogger limits the rate of log messages about invalid data from a service. A tenant may
// operate the service. Without a limit, that tenant could flood the log.
type throttledLogger struct {
	mu      sync.Mutex // guards the fields below
	next    time.Time
	leftOut int // messages suppressed since the last logged message
}

func (c *throttledLogger) log(ctx context.Context, now clock.PassiveClock, err error, text string, more ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Now().Before(c.next) {
		c.leftOut++
		return
	}
	klog.FromContext(ctx).Error(err, text, append(more, "leftOut", c.leftOut)...)
	c.next, c.leftOut = now.Now().Add(logInterval), 0
}
