package local

import (
	"context"
	"time"
)

// Runner is a Kind with background work.
type Runner interface {
	// Run is called once, and must return when ctx is canceled.
	Run(ctx context.Context)
}

// SlowStopper is a Kind whose guests can take more than ten seconds to shut down.
type SlowStopper interface {
	// StopTimeout returns how long a guest's process may take to exit after SIGTERM.
	StopTimeout() time.Duration
}

// startKind starts the background work that the Kind requires. Close stops it.
func (p *Provider) startKind() {
	if k, ok := p.kind.(Runner); ok {
		p.wg.Go(func() { k.Run(p.ctx) })
	}
	if k, ok := p.kind.(Inspector); ok {
		p.wg.Go(func() { p.pollReports(k) })
	}
}

// stopTimeout returns how long a guest may take to shut down before it is killed.
func (p *Provider) stopTimeout() time.Duration {
	if k, ok := p.kind.(SlowStopper); ok {
		return k.StopTimeout()
	}
	return killAfter
}
