package budget

import (
	"context"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// enqueue adds a request to the queue and returns its waiter. It returns nil if the request can be
// sent immediately, and an error if the wait would exceed maxWait.
func (b *Budget) enqueue(name string, l queueClass) (*waiter, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.clock.Now()
	b.dispatch(now)
	if b.queue.waiting == 0 && b.limiter.AllowN(now, 1) {
		return nil, nil
	}
	if wait := b.untilTurn(now, b.queue.ahead(name, l)); wait > b.maxWait {
		return nil, b.refuse(wait, metrics.RefusedRate)
	}
	w := b.queue.add(name, l, now.Add(b.maxWait))
	b.reserve(now)
	return w, nil
}

// reserve takes a reservation from the rate limiter for whichever request is served next. The
// caller must hold b.mu.
func (b *Budget) reserve(now time.Time) {
	if b.turn == nil {
		b.turn = b.limiter.ReserveN(now, 1)
		b.turnAt = now.Add(b.turn.DelayFrom(now))
	}
}

// untilTurn returns how long a request is expected to wait if the given number of requests are
// ahead of it. The caller must hold b.mu.
func (b *Budget) untilTurn(now time.Time, before int) time.Duration {
	later := time.Duration(float64(before) / float64(b.limiter.Limit()) * float64(time.Second))
	if b.turn != nil {
		return b.turnAt.Sub(now) + later
	}
	r := b.limiter.ReserveN(now, 1)
	defer r.CancelAt(now)
	return r.DelayFrom(now) + later
}

// dispatch unblocks the requests that can be sent now, and then rejects the requests that have
// timed out. A request can wait longer than predicted, because flows with fewer past turns can
// overtake it. The caller must hold b.mu.
func (b *Budget) dispatch(now time.Time) {
	for b.queue.waiting > 0 && !now.Before(b.turnAt) {
		w := b.queue.pop()
		b.turn = nil
		if b.queue.waiting > 0 {
			b.reserve(now)
		}
		close(w.ended)
	}
	for w := b.queue.oldest(); w != nil && !now.Before(w.until); w = b.queue.oldest() {
		w.err = b.refuse(b.untilTurn(now, b.queue.aheadOf(w)), metrics.RefusedRate)
		b.leave(now, w)
		close(w.ended)
	}
}

// leave removes w from the queue, and cancels the reservation if the queue is then empty. The
// caller must hold b.mu.
func (b *Budget) leave(now time.Time, w *waiter) {
	b.queue.remove(w)
	if b.queue.waiting == 0 {
		if now.After(b.turnAt) {
			now = b.turnAt // CancelAt ignores a reservation whose time has passed
		}
		b.turn.CancelAt(now)
		b.turn = nil
	}
}

// wait blocks until w can be sent or is rejected. One waiter at a time is the leader, which runs
// the timer and dispatches requests for all waiters.
func (b *Budget) wait(ctx context.Context, w *waiter) error {
	select {
	case b.lead <- struct{}{}:
		defer func() { <-b.lead }()
	case <-w.ended:
		return w.err
	case <-ctx.Done():
		return b.cancelWait(ctx, w)
	}
	for {
		due, ended := b.dispatchDue(w)
		if ended {
			return w.err
		}
		timer := b.clock.NewTimer(due)
		select {
		case <-timer.C():
		case <-w.ended:
		case <-ctx.Done():
			timer.Stop()
			return b.cancelWait(ctx, w)
		}
		timer.Stop()
	}
}

// dispatchDue calls dispatch and returns the time until the next turn or timeout. ended is true if
// w has left the queue.
func (b *Budget) dispatchDue(w *waiter) (in time.Duration, ended bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.clock.Now()
	b.dispatch(now)
	if w.flow == nil {
		return 0, true
	}
	return min(b.turnAt.Sub(now), b.queue.oldest().until.Sub(now)), false
}

// cancelWait removes w from the queue after its context is done.
func (b *Budget) cancelWait(ctx context.Context, w *waiter) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.flow != nil {
		b.leave(b.clock.Now(), w)
	}
	if w.err != nil {
		return w.err
	}
	return fmt.Errorf("waiting for the request budget of %s: %w", b.host, ctx.Err())
}
