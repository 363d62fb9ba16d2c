package proxy

import (
	"container/list"
	"math"
	"slices"
	"time"
)

const (
	windowBytes = WindowMiB << 20
	// usableMiB is the part of each MiB of the budget that charges may take. Go allocates 40 KiB for an SSH packet of 32 KiB.
	usableMiB = 768 << 10
	// blockedAfter is the time after which a transfer counts as blocked.
	blockedAfter = 25 * time.Millisecond
	// never is the timeout of a transfer that may stay blocked while the budget allows it.
	never time.Duration = math.MaxInt64
)

// transfer describes what waits for a visitor or for a guest.
type transfer struct {
	socket *visitorConn
	// stream is nil for a write to the socket. A stream can have several charges, and its reset frees them all.
	stream *stream
	bytes  int64
	// backlog is true if the bytes are in the SSH window of a stream's response.
	backlog bool
}

// owner returns what a reset of the transfer ends.
func (t transfer) owner() any {
	if t.stream != nil {
		return t.stream
	}
	return t.socket
}

// charge is the share of a blocked transfer in the budget.
type charge struct {
	transfer
	// evicted is closed if the transfer must make room for others.
	evicted chan struct{}
	removed bool
}

func (s *Server) usableBytes() int64 { return int64(s.bufferMiB) * usableMiB }

// connectionBytes bounds the windows of one HTTP/2 connection in each direction.
func (s *Server) connectionBytes() int64 { return int64(s.bufferMiB) << 20 / 8 }

// watch charges a transfer to the budget unless the returned function is called soon. If the transfer exceeds its timeout or
// must make room, watch calls abort. The returned function closes abort's argument, and waits until abort has returned.
func (s *Server) watch(t transfer, timeout time.Duration, abort func(done <-chan struct{})) (finish func()) {
	done, exited := make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(blockedAfter, func() {
		defer close(exited)
		c := &charge{transfer: t, evicted: make(chan struct{})}
		defer s.refund(s.charge(c))
		select {
		case <-done:
		case <-c.evicted:
			abort(done)
		case <-time.After(timeout):
			abort(done)
		}
	})
	return func() {
		if close(done); !timer.Stop() {
			<-exited
		}
	}
}

func (s *Server) charge(c *charge) *list.Element {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := s.blocked.PushBack(c)
	s.charged += c.bytes
	if c.backlog {
		c.stream.backlogs++
		s.hold(c.stream)
	}
	for s.charged > s.usableBytes() || s.blocked.Len() > s.MaxWaiting {
		evicted := s.nextToEvict()
		if len(evicted) == s.blocked.Len() {
			break
		}
		for _, e := range evicted {
			s.remove(e)
			close(e.Value.(*charge).evicted)
		}
	}
	return entry
}

// nextToEvict returns the entries of the heaviest transfer of the heaviest connection. The caller holds the lock.
func (s *Server) nextToEvict() []*list.Element {
	weigh := func(c *charge) int64 { return c.bytes }
	if s.charged <= s.usableBytes() { // Only the number of charges is too high.
		weigh = func(*charge) int64 { return 1 }
	}
	entries := make([]*list.Element, 0, s.blocked.Len())
	for e := s.blocked.Front(); e != nil; e = e.Next() {
		entries = append(entries, e)
	}
	entries = heaviest(entries, weigh, func(c *charge) any { return c.socket })
	return heaviest(entries, weigh, (*charge).owner)
}

// heaviest groups some entries, and returns the group that weighs most. Among equals, it is the one that has been blocked longest.
func heaviest(entries []*list.Element, weigh func(*charge) int64, groupOf func(*charge) any) []*list.Element {
	weights := map[any]int64{}
	for _, e := range entries {
		c := e.Value.(*charge)
		weights[groupOf(c)] += weigh(c)
	}
	chosen := groupOf(entries[0].Value.(*charge))
	for _, e := range entries {
		group := groupOf(e.Value.(*charge))
		if weights[group] > weights[chosen] {
			chosen = group
		}
	}
	return slices.DeleteFunc(entries, func(e *list.Element) bool { return groupOf(e.Value.(*charge)) != chosen })
}

func (s *Server) refund(entry *list.Element) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(entry)
}

// remove does nothing the second time. The caller holds the lock.
func (s *Server) remove(entry *list.Element) {
	c := s.blocked.Remove(entry).(*charge)
	if c.removed {
		return
	}
	c.removed = true
	s.charged -= c.bytes
	if c.backlog {
		c.stream.backlogs--
		c.stream.busyAt = time.Now()
	}
}
