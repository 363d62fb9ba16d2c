package repostore

import (
	"context"
	"errors"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// loop controls a mount's ingest goroutine, which exists only while there is work. An idle mount
// has neither a goroutine nor a timer, because there may be thousands of mounts.
type loop struct {
	mu      sync.Mutex // guards the fields below, except unsubscribe
	ctx     context.Context
	cancel  context.CancelFunc
	stopped bool
	running bool          // true while the goroutine exists
	work    chan struct{} // holds a wakeup signal for the running goroutine

	// unsubscribe ends the subscription to the event source. It is nil until the goroutine first
	// runs, and only the goroutine uses it.
	unsubscribe func()
}

func newLoop() loop { return loop{work: make(chan struct{}, 1)} }

// start begins ingesting, until stop is called or ctx is canceled. The hub also calls stop after it
// cancels ctx.
func (m *mount) start(ctx context.Context) {
	l := &m.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx != nil || l.stopped {
		return
	}
	l.ctx, l.cancel = context.WithCancel(ctx)
	m.beginLocked(m.run)
}

// stop ends ingesting. It does not wait for the goroutine, because the event source may be calling
// the mount.
func (m *mount) stop() {
	l := &m.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx == nil || l.stopped {
		l.stopped = true
		return
	}
	l.stopped = true
	l.cancel()
	if !l.running {
		m.beginLocked(m.cleanUp)
	}
}

// beginLocked runs f as the mount's goroutine. The caller holds the mount's lock, so the hub cannot
// stop the mount during the call. The hub waits for its WaitGroup only after it has stopped every
// mount. The goroutine is therefore always added to the WaitGroup before that wait begins.
func (m *mount) beginLocked(f func()) {
	m.loop.running = true
	m.hub.wg.Go(f)
}

// wake signals the goroutine to check for work, or starts a goroutine if none is running. It does
// not block.
func (m *mount) wake() {
	l := &m.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.ctx == nil || l.ctx.Err() != nil: // The mount has stopped, or it has not started and start will check for work.
	case !l.running:
		m.beginLocked(m.run)
	default:
		select {
		case l.work <- struct{}{}:
		default: // A signal is already pending.
		}
	}
}

// goIdle marks the goroutine as exited and returns true, unless a wakeup is pending or the mount is
// stopping.
func (l *loop) goIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil || len(l.work) > 0 {
		return false
	}
	l.running = false
	return true
}

// run ingests the records that the event source has reported, and returns when no work is left. If
// an ingest fails because a write is in flight, run retries it quickly. During a PDS outage, the
// delay between retries grows.
func (m *mount) run() {
	l := &m.loop
	ctx := l.ctx // It is set before the first goroutine starts, and never changes.
	logger := klog.FromContext(ctx).WithValues("atprotorepo", klog.KRef(m.Workspace, m.Name), "did", m.Repo.DID())
	if m.Source != nil && l.unsubscribe == nil && ctx.Err() == nil {
		l.unsubscribe = m.Source.Subscribe(m.Repo.DID(), m.receive)
	}
	const soon, later, latest = 20 * time.Millisecond, 2 * time.Second, 15 * time.Second
	backoff := later // the delay after a PDS failure, which doubles each time
	logged := false  // An outage is logged only once.
	for ctx.Err() == nil {
		select {
		case <-l.work:
		default:
		}
		err := m.catchUp(ctx)
		if err == nil {
			err = m.retestOutage(ctx)
		}
		if ctx.Err() != nil {
			break
		}
		if err == nil {
			if logged {
				logger.Info("Ingest resumed")
			}
			backoff, logged = later, false
			if l.goIdle() {
				return
			}
			continue
		}
		wait := soon
		if !errors.Is(err, ErrBusy) {
			wait = backoff
			backoff = min(2*backoff, latest)
			if !logged {
				logger.Error(err, "Ingest failed, will try again")
				logged = true
			}
		}
		select {
		case <-ctx.Done():
		case <-l.work: // An event suggests that the PDS is available again.
		case <-m.hub.clock.After(max(wait, atproto.RetryAfter(err))):
		}
	}
	m.cleanUp()
}

// cleanUp is the last action of a stopped mount's goroutine.
func (m *mount) cleanUp() {
	if m.loop.unsubscribe != nil {
		m.loop.unsubscribe()
	}
}

// wakeEvery is how often the hub checks its mounts for waiting records. A record waits if another
// object has its name or if a limit is reached. Polling is needed because no event reports that a
// name or capacity has become free.
const wakeEvery = 2 * time.Second

// wakingMounts periodically wakes idle mounts that have work, until ctx is canceled. It makes no
// requests, and uses one timer for all mounts.
func (h *Hub) wakingMounts(ctx context.Context) {
	ticker := h.clock.NewTicker(wakeEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
		for _, m := range h.allMounts() {
			if m.idle() && m.hasWork() {
				m.wake()
			}
		}
	}
}

func (m *mount) idle() bool {
	m.loop.mu.Lock()
	defer m.loop.mu.Unlock()
	return m.loop.ctx != nil && !m.loop.running
}

// hasWork reports whether the mount's goroutine has anything to do.
func (m *mount) hasWork() bool {
	_, fitting := m.allowance.fitting()
	return fitting || m.progress.HasPending() || m.waits() || m.knownOutage() != nil
}

// waits reports whether any record waits for a free name or for capacity.
func (m *mount) waits() bool {
	m.mu.Lock()
	deferred := len(m.deferred)
	m.mu.Unlock()
	return deferred > 0 || len(m.overLimitKinds()) > 0
}
