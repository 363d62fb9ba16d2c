package proxy

import (
	"container/list"
	"io"
	"math"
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

// charge is the share of a blocked transfer in the budget.
type charge struct {
	// owner is the socket or the stream. A stream can have several charges, and its reset frees them all.
	owner io.Writer
	bytes int64
	// evicted is closed if the transfer must make room for others.
	evicted chan struct{}
}

// watch charges bytes to the budget unless the returned function is called soon. If the transfer exceeds its timeout or
// must make room, watch calls abort. The returned function closes abort's argument, and waits until abort has returned.
func (s *Server) watch(owner io.Writer, bytes int64, timeout time.Duration, abort func(done <-chan struct{})) (finish func()) {
	done, exited := make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(blockedAfter, func() {
		defer close(exited)
		c := &charge{owner, bytes, make(chan struct{})}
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
	for s.charged > int64(s.BufferMiB)*usableMiB || s.blocked.Len() > s.MaxWaiting {
		oldest := s.chargesOf(s.blocked.Front().Value.(*charge).owner)
		if len(oldest) == s.blocked.Len() {
			break
		}
		for _, e := range oldest {
			close(s.remove(e).evicted)
		}
	}
	return entry
}

// chargesOf returns the entries of one socket or stream. The caller holds the lock.
func (s *Server) chargesOf(owner io.Writer) (entries []*list.Element) {
	for e := s.blocked.Front(); e != nil; e = e.Next() {
		if e.Value.(*charge).owner == owner {
			entries = append(entries, e)
		}
	}
	return entries
}

func (s *Server) refund(entry *list.Element) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(entry)
}

// remove does nothing the second time. The caller holds the lock.
func (s *Server) remove(entry *list.Element) *charge {
	c := s.blocked.Remove(entry).(*charge)
	s.charged, c.bytes = s.charged-c.bytes, 0
	return c
}
