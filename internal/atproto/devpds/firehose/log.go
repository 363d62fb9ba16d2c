package firehose

import (
	"sync"
	"time"
)

// Event is one message of the firehose.
type Event struct {
	// Seq is its number.
	Seq uint64
	// At is when it was sequenced.
	At time.Time
	// Frame is the whole message, header and body.
	Frame []byte
}

// Log is the sequence of events. The newest are in memory, the rest in a
// store, those beyond the limits of both are forgotten.
type Log struct {
	// stored reads events after a seq, in order, at most limit; nil: there is no store.
	stored func(after uint64, limit int) ([]Event, error)

	mu sync.Mutex // guards what follows
	// keep is how many events stay in memory.
	keep int
	// tail holds the newest events, seqs without gaps up to last.
	tail []Event
	last uint64
	// forgotten is the newest seq that can't be had any more.
	forgotten uint64
	// changed is closed by the next append.
	changed chan struct{}
}

// NewLog continues a sequence whose newest event is last, and of which those up to forgotten can't
// be had any more. stored reads those that are in a store, after a seq, in order, at most limit; nil:
// there is none. Keep says how many are in memory.
func NewLog(last, forgotten uint64, stored func(after uint64, limit int) ([]Event, error)) *Log {
	return &Log{stored: stored, last: last, forgotten: forgotten, changed: make(chan struct{})}
}

// Keep sets how many of the events to come stay in memory.
func (l *Log) Keep(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep = n
}

// Append publishes events that are durable already. Their seqs follow the last.
func (l *Log) Append(events []Event) {
	if len(events) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail = append(l.tail, events...)
	l.last = events[len(events)-1].Seq
	if over := len(l.tail) - l.keep; over > l.keep/4 { // not one by one
		if l.stored == nil {
			l.forgotten = l.tail[over-1].Seq
		}
		l.tail = append([]Event(nil), l.tail[over:]...)
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// State is the newest seq, the newest forgotten one, and a channel that closes
// when there is something newer.
func (l *Log) State() (last, forgotten uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last, l.forgotten, l.changed
}

// After returns events after a seq, at most limit.
func (l *Log) After(seq uint64, limit int) ([]Event, error) {
	l.mu.Lock()
	if len(l.tail) > 0 && seq+1 >= l.tail[0].Seq {
		from := min(int(seq+1-l.tail[0].Seq), len(l.tail))
		out := l.tail[from:min(from+limit, len(l.tail))]
		l.mu.Unlock()
		return out, nil // the tail is only ever appended to or replaced
	}
	l.mu.Unlock()
	if l.stored == nil {
		return nil, nil
	}
	return l.stored(seq, limit)
}

// FirstSince is the oldest event after a seq that is not before t.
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

// Forget notes that events up to seq are gone from the store.
func (l *Log) Forget(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgotten = max(l.forgotten, seq)
}
