package gateway

import (
	"container/list"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

// turnLength is the time after which an unfinished request lets the next request of its route start.
const turnLength = time.Second / 4

// site is the state of one route to a guest.
type site struct {
	proxy *proxy.Proxy
	// turns has one element for each request that has its turn. The blocked senders are the queue.
	turns chan struct{}
	// Each stream is in one of these two shares, which the gateway's lock guards. The first stream of
	// a share is the next to be ended: the newest of the recent ones, or the oldest of the lasting ones.
	recent, lasting list.List
}

func (s *site) idle() bool { return s.recent.Len()+s.lasting.Len() == 0 }

// makeRoom ends a stream in the largest share of the busiest guest. It returns false instead if that
// share is the one that needs the room. No share can therefore starve a smaller one.
func (g *Gateway) makeRoom(forGuest *guest, forShare *list.List) bool {
	busiest, largest := forGuest, forShare
	for _, other := range append(slices.Collect(maps.Values(g.guests)), g.lobby) {
		if other.streams > busiest.streams {
			busiest, largest = other, list.New()
		}
	}
	for _, site := range busiest.sites {
		for _, share := range []*list.List{&site.recent, &site.lasting} {
			if share.Len() > largest.Len() {
				largest = share
			}
		}
	}
	if largest == forShare || largest.Len() == 0 {
		return false
	}
	g.end(largest.Front().Value.(*stream), errBusy)
	return true
}

// admit adds a stream to its share, and reports whether there was room. The caller holds the lock.
func (g *Gateway) admit(s *stream) bool {
	share, push := &s.site.recent, s.site.recent.PushFront
	if s.upgrade {
		share, push = &s.site.lasting, s.site.lasting.PushBack
	}
	if len(g.streams) >= g.limits.MaxRequests && !g.makeRoom(s.guest, share) {
		return false
	}
	g.streams[s] = push(s)
	s.guest.streams++
	openStreams.Inc()
	return true
}

// end cancels a stream, and frees its place at once. The caller holds the lock.
func (g *Gateway) end(s *stream, cause *proxy.Error) {
	s.cancel(cause)
	g.remove(s)
}

func (g *Gateway) remove(s *stream) {
	if entry := g.streams[s]; entry != nil {
		s.site.recent.Remove(entry) // a list ignores an entry of another list
		s.site.lasting.Remove(entry)
		delete(g.streams, s)
		s.guest.streams--
		openStreams.Dec()
	}
}

// awaitTurn waits in the route's queue, so that a page's burst of requests reuses a few connections.
// Call done when the request has finished. An upgraded connection is never reused, so it does not wait.
func (g *Gateway) awaitTurn(ctx context.Context, s *stream) (done func(), refusal *proxy.Error) {
	if s.upgrade {
		return func() {}, nil
	}
	select {
	case s.site.turns <- struct{}{}:
	case <-ctx.Done():
		return nil, causeOf(ctx)
	}
	yield := sync.OnceFunc(func() { <-s.site.turns })
	timer := time.AfterFunc(g.turnLength, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if entry := g.streams[s]; entry != nil {
			g.streams[s] = s.site.lasting.PushBack(s.site.recent.Remove(entry))
		}
		yield()
	})
	return func() {
		timer.Stop()
		yield()
	}, nil
}

// causeOf returns the error page for a canceled request.
func causeOf(ctx context.Context) *proxy.Error {
	refusal := proxy.ErrBadGateway
	errors.As(context.Cause(ctx), &refusal)
	return refusal
}
