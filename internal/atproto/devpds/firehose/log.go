package firehose

import (
	"sync"
	"time"
)

// Event is one message of the firehose.
type Event struct {
	// Seq is the event's sequence number.
	Seq uint64
	// At is the time at which the event was appended.
	At time.Time
	// Frame is the encoded message, including its header.
	Frame []byte
}

// Log is the sequence of events. It keeps the newest events in memory and reads older events from
// an optional store. An event that is neither in memory nor in the store is called forgotten.
type Log struct {
	// The function stored reads the events after the given sequence number from the store. It
	// returns them in order, and the argument limit caps their number. The field is nil if there is
	// no store.
	stored func(after uint64, limit int) ([]Event, error)

	mu sync.Mutex // guards the fields below
	// keep is how many events stay in memory.
	keep int
	// tail contains the newest events. Their sequence numbers are consecutive, and the highest one
	// equals Log.last.
	tail []Event
	last uint64
	// forgotten is the sequence number of the newest event that is no longer available.
	forgotten uint64
	// changed is closed by the next append.
	changed chan struct{}
}

// NewLog returns a log. Call Keep to set how many events stay in memory. The arguments are:
//
//   - last: The sequence number of the newest event.
//   - forgotten: The sequence number of the newest event that is no longer available.
//   - stored: A function that reads events from the store, or nil if there is no store. See
//     Log.stored.
func NewLog(last, forgotten uint64, stored func(after uint64, limit int) ([]Event, error)) *Log {
	return &Log{stored: stored, last: last, forgotten: forgotten, changed: make(chan struct{})}
}

// Keep sets how many of the newest events stay in memory.
func (l *Log) Keep(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep = n
}

// Append publishes events that have already been persisted. Their sequence numbers must follow the
// last event.
func (l *Log) Append(events []Event) {
	if len(events) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail = append(l.tail, events...)
	l.last = events[len(events)-1].Seq
	if over := len(l.tail) - l.keep; over > l.keep/4 { // trim in batches, to avoid a copy on each append
		if l.stored == nil {
			l.forgotten = l.tail[over-1].Seq
		}
		l.tail = append([]Event(nil), l.tail[over:]...)
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// State returns the sequence numbers of the newest event and the newest forgotten event. It also
// returns a channel that is closed by the next call of Append.
func (l *Log) State() (last, forgotten uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last, l.forgotten, l.changed
}

// After returns up to limit events after a sequence number.
func (l *Log) After(seq uint64, limit int) ([]Event, error) {
	l.mu.Lock()
	if len(l.tail) > 0 && seq+1 >= l.tail[0].Seq {
		from := min(int(seq+1-l.tail[0].Seq), len(l.tail))
		out := l.tail[from:min(from+limit, len(l.tail))]
		l.mu.Unlock()
		return out, nil // sharing is safe, because elements of tail are never modified
	}
	l.mu.Unlock()
	if l.stored == nil {
		return nil, nil
	}
	return l.stored(seq, limit)
}

// FirstSince returns the oldest event that has a sequence number greater than seq and a time of t
// or later.
func (l *Log) FirstSince(seq uint64, t time.Time) (Event, bool, error) {
	for {
		events, err := l.After(seq, 500)
		if err != nil || len(events) == 0 {
			return Event{}, false, err
		}
		for _, e := range events {
			if !e.At.Before(t) {
				return e, true, nil
			}
			seq = e.Seq
		}
	}
}

// Forget informs the log that the events up to seq were deleted from the store.
func (l *Log) Forget(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgotten = max(l.forgotten, seq)
}
