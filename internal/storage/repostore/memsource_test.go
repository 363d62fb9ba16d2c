package repostore

import (
	"context"
	"sync"

	"socialweb.computer/infra-apiserver/internal/atproto/events"
)

// memSource is one replica's event source for memRepos. It normally delivers events immediately,
// but queues them while it is stalled. A test can then deliver the queued events in order, out of
// order, twice or never.
type memSource struct {
	repos []*memRepo

	mu      sync.Mutex // guards the fields below
	stalled bool
	cut     bool // true while disconnected
	subs    []*memSubscription
}

// memSubscription is one subscription; its queue is guarded by the source's lock.
type memSubscription struct {
	source  *memSource
	handler events.Handler
	queue   []events.Event
	ended   bool
}

var _ events.Source = (*memSource)(nil)

func newMemSource(repos ...*memRepo) *memSource { return &memSource{repos: repos} }

// Subscribe implements events.Source.
func (s *memSource) Subscribe(did string, h events.Handler) func() {
	sub := &memSubscription{source: s, handler: h}
	s.mu.Lock()
	s.subs = append(s.subs, sub)
	s.mu.Unlock()
	for _, r := range s.repos {
		if r.did == did {
			r.mu.Lock()
			r.watchers = append(r.watchers, sub)
			r.mu.Unlock()
		}
	}
	sub.push(events.Event{Kind: events.Gap, DID: did, Reason: "subscribed"})
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		sub.ended = true
	}
}

// Run implements events.Source. It only waits for ctx.
func (s *memSource) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Connected implements events.Source.
func (s *memSource) Connected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.cut
}

// push delivers, queues or drops an event, depending on the source's state.
func (w *memSubscription) push(e events.Event) {
	w.source.mu.Lock()
	defer w.source.mu.Unlock()
	switch {
	case w.ended || w.source.cut:
	case w.source.stalled:
		w.queue = append(w.queue, e)
	default:
		w.handler(e)
	}
}

// stall queues all later events instead of delivering them.
func (s *memSource) stall() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stalled = true
}

// disconnect drops all events until reconnect is called. Reconnecting sends a Gap event.
func (s *memSource) disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut = true
	for _, sub := range s.subs {
		sub.queue = nil
	}
}

func (s *memSource) reconnect() {
	s.mu.Lock()
	s.cut = false
	subs := append([]*memSubscription(nil), s.subs...)
	s.mu.Unlock()
	for _, sub := range subs {
		sub.push(events.Event{Kind: events.Gap, Reason: "reconnected"})
	}
}

// waiting returns the number of queued events.
func (s *memSource) waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, sub := range s.subs {
		n += len(sub.queue)
	}
	return n
}

// deliver delivers the i-th queued event. If keep is true, the event stays queued and is delivered
// again later.
func (s *memSource) deliver(i int, keep bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.subs {
		if i < len(sub.queue) {
			e := sub.queue[i]
			if !keep {
				sub.queue = append(sub.queue[:i:i], sub.queue[i+1:]...)
			}
			if !sub.ended {
				sub.handler(e)
			}
			return
		}
		i -= len(sub.queue)
	}
}

// drop discards the i-th queued event. A subscriber can detect the loss from the Since field of the
// repository's next event.
func (s *memSource) drop(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.subs {
		if i < len(sub.queue) {
			sub.queue = append(sub.queue[:i:i], sub.queue[i+1:]...)
			return
		}
		i -= len(sub.queue)
	}
}
