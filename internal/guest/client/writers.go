package client

import (
	"bytes"
	"context"
	"io"
	"sync"
)

// limited is a writer that keeps the first bytes, up to a limit, and discards the rest.
type limited struct {
	kept  bytes.Buffer
	limit int
}

func (l *limited) Write(p []byte) (int, error) {
	l.kept.Write(p[:min(len(p), l.limit-l.kept.Len())])
	return len(p), nil
}

// detachable is a writer that can be disconnected from its destination while another goroutine is
// using it.
type detachable struct {
	mu     sync.Mutex
	to     io.Writer // nil after detach
	failed error     // the error of the last write
}

func (d *detachable) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.to == nil {
		return 0, context.Canceled
	}
	n, err := d.to.Write(p)
	d.failed = err
	return n, err
}

func (d *detachable) err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed
}

func (d *detachable) detach() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.to = nil
}

// capped is a writer that aborts a call when the call's output exceeds a limit.
type capped struct {
	to    io.Writer
	left  int
	abort context.CancelCauseFunc
}

func (c *capped) Write(p []byte) (int, error) {
	if c.left -= len(p); c.left < 0 {
		c.abort(errTooMuchOutput)
		return 0, errTooMuchOutput
	}
	return c.to.Write(p)
}
