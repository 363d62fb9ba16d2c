package reserve

import (
	"context"
	"errors"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
)

// admitTimeout limits how long a write waits for other writes, and for a scan of the account's
// market records.
const admitTimeout = 5 * time.Second

// Guard admits the writes to one repository. A nil Guard admits every write.
type Guard struct {
	repo   atproto.Repo
	budget *budget.Budget
	clock  clock.PassiveClock
	// turn is a lock that serializes all writes except those with Essential priority. The Guard
	// therefore has the response to the previous write before it admits the next write. That
	// response reports the remaining points.
	turn chan struct{}

	mu sync.Mutex // guards the scans and their contents
	// last is the latest complete scan, and next is the scan in progress. Either may be nil.
	last, next *scan
}

// NewGuard returns a Guard for a repository. b must be the budget that the repository's client
// uses.
func NewGuard(repo atproto.Repo, b *budget.Budget, c clock.PassiveClock) *Guard {
	return &Guard{repo: repo, budget: b, clock: c, turn: make(chan struct{}, 1)}
}

// Serializes reports whether Do sends writes of priority p one at a time.
func (g *Guard) Serializes(p Priority) bool {
	return g != nil && p != Essential && !g.budget.WritesUnlimited(g.repo.DID())
}

// Do performs the write w by calling the given function. It refuses the write if w would spend
// reserved points.
func (g *Guard) Do(ctx context.Context, w Write, send func() error) error {
	if g == nil || g.budget.WritesUnlimited(g.repo.DID()) {
		return send()
	}
	if w.Priority != Essential {
		ctx, cancel := context.WithTimeout(ctx, admitTimeout)
		defer cancel()
		select {
		case g.turn <- struct{}{}:
			defer func() { <-g.turn }()
		case <-ctx.Done():
			return g.busy()
		}
		if err := g.admit(ctx, w); err != nil {
			return err
		}
	}
	err := send()
	g.sent(w, err)
	return err
}

func (g *Guard) busy() error {
	return &atproto.RateLimitError{Host: g.repo.Host(), RetryAfter: time.Second, Local: true}
}

func (g *Guard) admit(ctx context.Context, w Write) error {
	points, known := g.budget.WritePoints(g.repo.DID())
	window := Window{points.Limit, points.Left}
	if !known || window.leaves(reservedPoints{window.Limit, window.Limit}, w) {
		return nil // the points are unknown until a write's response reports them, or there are enough
	}
	if !window.leaves(reservedPoints{}, w) {
		return g.refuse(points, w)
	}
	err := g.refresh(ctx, points, w)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.last == nil && err != nil && ctx.Err() == nil:
		return err
	case g.last == nil:
		return g.busy()
	case !Allow(window, &g.last.ledger, w):
		return g.refuse(points, w)
	}
	return nil
}

// refuse returns a RefusedError. The error's retry delay can end before the rate limit resets,
// because reserved points become available when a deal finishes (see Ledger).
func (g *Guard) refuse(points budget.WritePoints, w Write) error {
	wait := max(time.Second, min(points.Reset.Sub(g.clock.Now()), scanLifetime))
	if w.Priority == Progress {
		wait = time.Second // releases in flight will soon free the required points
	}
	return &RefusedError{atproto.RateLimitError{Host: g.repo.Host(), RetryAfter: wait, Local: true}, points.Reset}
}

// sent updates the ledgers after a write. If it is unknown whether an rfp or a bid was written, the
// ledgers assume that the record exists.
func (g *Guard) sent(w Write, err error) {
	if err != nil && (w.Priority != Request || !errors.Is(err, atproto.ErrUnknownOutcome)) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range []*scan{g.last, g.next} {
		if s != nil {
			s.ledger.Record(w.Key, w.Value)
			s.expected.Left -= w.Cost()
		}
	}
}
