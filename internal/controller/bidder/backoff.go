package bidder

import (
	"sync"
	"time"
)

// These constants limit the backoff while a requester's repository cannot be read. The maximum can
// be long, because the bidder also detects a recovery when an event arrives from the repository.
const retryFirst, retryLast = 100 * time.Millisecond, time.Hour

// outageBackoff computes retry times from the duration of each key's outage.
type outageBackoff struct {
	mu    sync.Mutex // guards since
	since map[Key]time.Time
}

// next returns the time of the next retry. The delay grows with the outage.
func (s *outageBackoff) next(k Key, now time.Time) time.Time {
	return s.between(k, now, retryFirst, retryLast)
}

// between is like the next method, but uses the given minimum and maximum delay.
func (s *outageBackoff) between(k Key, now time.Time, shortest, longest time.Duration) time.Time {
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

// duration returns how long the outage of a key has lasted, or zero if it has none.
func (s *outageBackoff) duration(k Key, now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since, known := s.since[k]; known {
		return now.Sub(since)
	}
	return 0
}

// reset ends the outage of a key.
func (s *outageBackoff) reset(k Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.since, k)
}
