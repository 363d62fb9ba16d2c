package bidder

import (
	"sync"
	"time"
)

// Bounds of the time between two looks at a requester that can't be read: that it is back
// is told by its events as well.
const retryFirst, retryLast = 100 * time.Millisecond, time.Hour

// silence remembers since when what is waited for can't be read.
type silence struct {
	mu    sync.Mutex // guards since
	since map[Key]time.Time
}

// next is when to look again. It takes longer the longer it lasts.
func (s *silence) next(k Key, now time.Time) time.Time {
	return s.between(k, now, retryFirst, retryLast)
}

// between is next with a given minimum and maximum delay.
func (s *silence) between(k Key, now time.Time, shortest, longest time.Duration) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since == nil {
		s.since = map[Key]time.Time{}
	}
	if _, known := s.since[k]; !known {
		s.since[k] = now
	}
	return now.Add(min(max(now.Sub(s.since[k])/4, shortest), longest))
}

// over: it was read, or isn't waited for any more.
func (s *silence) over(k Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.since, k)
}
