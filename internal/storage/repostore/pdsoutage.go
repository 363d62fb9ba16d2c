package repostore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// A mount remembers an outage of its PDS, so that requests which can do without the PDS do not wait
// for it. Those requests then no longer find out when the PDS is back, so the mount's goroutine asks.

var errSlow = fmt.Errorf("%w: it responds too slowly", atproto.ErrUnavailable)

// outageIn returns err if it means that the next call would probably wait in vain, and otherwise nil.
func outageIn(err error) error {
	if errors.Is(err, atproto.ErrUnavailable) || errors.Is(err, atproto.ErrUnknownOutcome) || errors.Is(err, atproto.ErrRateLimited) {
		return err
	}
	return nil
}

// knownOutage returns the cause of the PDS's outage, or nil if none is known.
func (m *mount) knownOutage() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.outage
}

func (m *mount) setOutage(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outage = err
}

// suspectOutage is called when a request has stopped waiting for the PDS.
func (m *mount) suspectOutage() {
	m.setOutage(errSlow)
	m.wake()
}

// retestOutage calls the PDS during a known outage, and returns an error if the outage continues.
func (m *mount) retestOutage(ctx context.Context) error {
	if m.knownOutage() == nil {
		return nil
	}
	head, err := m.latestHead(ctx)
	if err != nil {
		m.noteResponse("", err)
		return outageIn(err)
	}
	if m.progress.Reached(head.Rev) { // Otherwise the ingest of the new commits shows whether the PDS works.
		m.noteResponse(head.Rev, nil)
	}
	m.setOutage(nil)
	return nil
}

// staleReadTimeout is how long a read waits for a repository that allows stale reads. It is long
// enough for the first resync of a large repository, and well below the timeout of a request.
const staleReadTimeout = 20 * time.Second

// limitRead returns the context for a read's calls to the PDS. A PDS that answers only some calls
// ends its known outage each time, so a failed barrier also shortens the wait.
func (m *mount) limitRead(ctx context.Context) (context.Context, context.CancelFunc) {
	switch {
	case !m.StaleReads:
		return context.WithCancel(ctx)
	case m.knownOutage() != nil || m.stalled.Load() || m.throttledFor() > 0:
		return context.WithTimeout(ctx, m.hub.checkTimeout)
	}
	return context.WithTimeout(ctx, staleReadTimeout)
}
