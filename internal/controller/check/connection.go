package check

import (
	"context"
	"errors"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
)

const loginTimeout, maxLoginDelay = 20 * time.Second, 30 * time.Second

// connection is the login that the checks of one guest share.
type connection struct {
	dial func(context.Context) (Guest, error)

	mu    sync.Mutex
	guest Guest
	// Until retryAt, callers that find no open connection get err.
	err     error
	retryAt time.Time
	delay   time.Duration
}

// open logs in if necessary. The error is errDisconnected or guestlogin.ErrNoCertificate.
func (c *connection) open(ctx context.Context) (Guest, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.guest != nil && !ended(c.guest) {
		return c.guest, nil
	}
	if time.Now().Before(c.retryAt) {
		return nil, c.err
	}
	if time.Since(c.retryAt) > maxLoginDelay {
		c.delay = 0
	}
	c.close()
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	guest, err := c.dial(ctx)
	// The delay also follows a success, because a guest can end each connection at once.
	c.delay = min(max(2*c.delay, retryInterval), maxLoginDelay)
	c.guest, c.err, c.retryAt = guest, errDisconnected, time.Now().Add(c.delay)
	if err == nil {
		return guest, nil
	}
	klog.FromContext(ctx).V(2).Info("Failed to log in to the guest", "err", err)
	if errors.Is(err, guestlogin.ErrNoCertificate) {
		c.err = guestlogin.ErrNoCertificate
	}
	return nil, c.err
}

// close must not run concurrently with open.
func (c *connection) close() {
	if c.guest != nil {
		_ = c.guest.Close() // no result depends on the connection
	}
}
