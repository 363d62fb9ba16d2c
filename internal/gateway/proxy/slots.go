package proxy

import (
	"container/list"
	"net/http"
	"time"
)

// A guest fills an SSH window with each large response, whether or not the visitor reads it. Over HTTP/1.1, a browser causes six of those,
// because it opens six connections. Over HTTP/2, it sends all its requests at once, and their sizes are unknown. Such a request
// therefore waits for a slot of its connection, and keeps it until its response is known to be small, or has ended.

const (
	// minSlots is what each connection gets, however busy the server is.
	minSlots = 6
	// quietTime is how often a connection with waiting requests takes a slot back from a response for which the visitor is not the reason
	// of the delay, such as a long poll.
	quietTime = time.Second / 4
	// pausedAfter is how long a visitor must accept nothing of a response before that response counts as paused.
	pausedAfter = 2 * time.Second
	// queuedBytes is the charge for a waiting request, apart from its headers.
	queuedBytes = 16 << 10
)

// slots is the state of an HTTP/2 connection. The server's lock guards it.
type slots struct {
	// holders and queue have the type *stream, and the oldest comes first.
	holders, queue list.List
	// reclaiming is true while a call of reclaim is scheduled.
	reclaiming bool
}

// slot is the state of a stream. The server's lock guards it.
type slot struct {
	// held is the stream's entry among the holders, or nil.
	held *list.Element
	// granted is closed when a waiting stream gets its slot.
	granted chan struct{}
	// backlogs counts the stream's charges for an SSH window. busyAt is when it last had one, or got its slot.
	backlogs int
	busyAt   time.Time
}

// TakeSlot waits until the connection of an HTTP/2 request has room for another response. It fails only if the request's context ends.
func TakeSlot(r *http.Request) error {
	s, isStream := r.Context().Value(streamKey{}).(*stream)
	if !isStream {
		return nil
	}
	server := s.socket.server
	entry := server.enqueue(s)
	if entry == nil {
		return nil
	}
	defer server.watch(s.transfer(queuedBytes+headerBytes(r)), never, s.reset)()
	select {
	case <-s.granted:
		return nil
	case <-r.Context().Done():
		server.mu.Lock()
		defer server.mu.Unlock()
		s.socket.queue.Remove(entry)
		return r.Context().Err()
	}
}

// FreeSlot undoes TakeSlot for a request that is not forwarded now. The end of a request also frees its slot.
func FreeSlot(r *http.Request) {
	if s, isStream := r.Context().Value(streamKey{}).(*stream); isStream {
		s.freeSlot()
	}
}

func headerBytes(r *http.Request) int64 {
	bytes := len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			bytes += len(name) + len(value)
		}
	}
	return int64(bytes)
}

// enqueue returns a stream's entry in the queue, or nil if the stream has a slot.
func (s *Server) enqueue(waiter *stream) *list.Element {
	s.mu.Lock()
	defer s.mu.Unlock()
	if waiter.held != nil {
		return nil
	}
	waiter.granted = make(chan struct{})
	entry := waiter.socket.queue.PushBack(waiter)
	s.grant(waiter.socket)
	if waiter.held != nil {
		return nil
	}
	return entry
}

// grant gives slots to a connection's waiting streams. The caller holds the lock.
func (s *Server) grant(c *visitorConn) {
	for c.queue.Len() > 0 && s.hasSlotFor(c) {
		next := c.queue.Remove(c.queue.Front()).(*stream)
		s.hold(next)
		close(next.granted)
	}
	if c.queue.Len() > 0 && !c.reclaiming {
		c.reclaiming = true
		time.AfterFunc(quietTime, func() { s.reclaim(c) })
	}
}

// hasSlotFor allows more than minSlots only while the windows of all slots fit into half of the budget. More slots speed up small files
// from a distant guest. The caller holds the lock.
func (s *Server) hasSlotFor(c *visitorConn) bool {
	held := int64(c.holders.Len())
	if held < minSlots {
		return true
	}
	allWindows := (s.heldSlots + 1) * windowBytes
	if (held+1)*windowBytes <= s.connectionBytes() && allWindows <= s.usableBytes()/2 {
		return true
	}
	// A CDN carries many visitors on one connection, so paused downloads must not keep the others
	// waiting. The rest of the budget is left for other charges, which would otherwise end a download.
	return held-c.paused() < minSlots && allWindows <= s.usableBytes()*3/4
}

// paused returns the number of holders whose visitor has stopped reading. The caller holds the lock.
func (c *slots) paused() (count int64) {
	for e := c.holders.Front(); e != nil; e = e.Next() {
		if holder := e.Value.(*stream); holder.backlogs > 0 && time.Since(holder.busyAt) >= pausedAfter {
			count++
		}
	}
	return count
}

// reclaim frees the oldest slot whose stream has caused no backlog for some time. It frees only one, because a slow service
// may yet answer all its requests at once.
func (s *Server) reclaim(c *visitorConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.reclaiming = false
	for e := c.holders.Front(); e != nil && c.queue.Len() > 0; e = e.Next() {
		holder := e.Value.(*stream)
		if holder.backlogs == 0 && time.Since(holder.busyAt) >= quietTime {
			s.drop(holder)
			break
		}
	}
	s.grant(c)
}

// hold gives a stream a slot, even beyond the limit. The caller holds the lock.
func (s *Server) hold(holder *stream) {
	holder.busyAt = time.Now()
	if holder.held == nil {
		holder.held = holder.socket.holders.PushBack(holder)
		s.heldSlots++
	}
}

// drop takes a stream's slot, if it has one. The caller holds the lock.
func (s *Server) drop(holder *stream) {
	if holder.held != nil {
		holder.socket.holders.Remove(holder.held)
		holder.held = nil
		s.heldSlots--
	}
}

func (s *stream) freeSlot() {
	server := s.socket.server
	server.mu.Lock()
	defer server.mu.Unlock()
	server.drop(s)
	server.grant(s.socket)
}
