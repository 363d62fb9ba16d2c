package supervisor

import (
	"context"
	"syscall"
	"time"

	agent "socialweb.computer/infra-apiserver/internal/guest"
)

// Runner is a Kind with background work.
type Runner interface {
	// Run is called once, and must return when ctx is canceled.
	Run(ctx context.Context)
}

// SlowStopper is a Kind whose guests can take more than 30 seconds to shut down.
type SlowStopper interface {
	// StopTimeout returns how long a guest's process may take to exit after SIGTERM.
	StopTimeout() time.Duration
}

// Flusher is a Kind whose guests lose recent writes when they are killed.
type Flusher interface {
	// FlushSignal returns the signal that makes a guest's process flush its writes to the disk and
	// exit. It also returns how long the process may take to do so. The provider sends the signal
	// before it keeps the disk of a guest that has not shut down in time.
	FlushSignal() (syscall.Signal, time.Duration)
}

// Reclaimer is a Kind with files that only make guests start faster. They give way before any kept disk does.
type Reclaimer interface {
	// Reclaim deletes these files, and reports whether there were any.
	Reclaim() bool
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
	return agent.ShutdownTimeout
}

// Warmer is a Kind whose guests can boot in a pool and receive their identity while they run.
type Warmer interface {
	// Ready reports whether the pooled guest that runs in the given directory has finished booting.
	Ready(dir string) bool
	// HandOver reconfigures a running guest from a pool. Afterwards, the guest behaves as if it had
	// started with the files for g. The guest's directory has already moved to g.Dir. The call can
	// be repeated. If the call fails, the guest is restarted.
	HandOver(ctx context.Context, g *Guest) error
}

// Pauser is a Kind whose guests are all paused when the volume is full.
type Pauser interface {
	// NewGuestBytes estimates how much a guest writes to the volume until it works.
	NewGuestBytes() int64
}

// MemorySharer is a Kind whose guests can together ask for more memory than the host has.
type MemorySharer interface {
	// MemoryShortages returns how often they have reached their common limit since the host has booted.
	MemoryShortages() int64
}
