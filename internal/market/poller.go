package market

import (
	"maps"
	"sync"
	"time"
)

// Schedule lists the times at which to poll for another account's response to a record that this
// installation wrote. Each time is a multiple of the duration of that write. The duration is a
// useful unit, because the other account makes a known number of similar PDS calls before it
// responds.
type Schedule []int

// These are the schedules for the three waits in the market protocol.
var (
	// AwaitBid allows for a delay of up to one second before the bidder receives the rfp.
	AwaitBid = Schedule{2, 3, 4, 5, 6, 7, 9, 11, 14}
	// AwaitAward starts polling once the requester has had time to read the bid, check the executor
	// claim and write the award.
	AwaitAward = Schedule{3, 4, 5, 7}
	// AwaitGuest starts polling once the bidder has had time to claim the award, start a guest that
	// is a local process, and write the receipt. The schedule does not cover a virtual machine,
	// which takes longer to boot.
	AwaitGuest = Schedule{6, 7, 8, 9, 11, 14, 18, 24}
)

const (
	// minPollUnit and maxPollUnit limit the unit of a Schedule.
	minPollUnit, maxPollUnit = 70 * time.Millisecond, 250 * time.Millisecond
	// Polling is used only while at most maxPolled keys are waiting. If more keys are waiting, the
	// PDSes are busy. Polling is unnecessary in that case, because only an idle PDS delays its
	// events.
	maxPolled = 4
)

// Poller decides when to read a record that another account is about to write. Polling is faster
// than waiting for an event. When the reference PDS implementation is idle, it sends the event for
// a commit up to a second late, whereas a read returns the commit immediately. The zero value is
// ready to use, and a nil Poller never polls.
type Poller[K comparable] struct {
	mu    sync.Mutex // guards waits
	waits map[K]wait
}

type wait struct {
	since    time.Time
	unit     time.Duration
	schedule Schedule
}

// next returns the time of the first poll that is later than the given time, or zero if no poll
// remains.
func (w wait) next(now time.Time) time.Time {
	for _, n := range w.schedule {
		if at := w.since.Add(time.Duration(n) * w.unit); at.After(now) {
			return at
		}
	}
	return time.Time{}
}

// Start begins to wait for the response to a record. The last two arguments are the times at which
// the write of the record started and finished.
func (p *Poller[K]) Start(k K, schedule Schedule, begun, now time.Time) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waits == nil {
		p.waits = map[K]wait{}
	}
	maps.DeleteFunc(p.waits, func(_ K, w wait) bool { return w.next(now).IsZero() })
	p.waits[k] = wait{since: now, unit: min(max(now.Sub(begun), minPollUnit), maxPollUnit), schedule: schedule}
}

// Stop ends the wait of a key.
func (p *Poller[K]) Stop(k K) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waits, k)
}

// Requeue returns the time of a key's next poll, or requeueAt if that is earlier. Zero means no requeue.
func (p *Poller[K]) Requeue(k K, now, requeueAt time.Time) time.Time {
	if p == nil {
		return requeueAt
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := p.waits[k].next(now); !at.IsZero() && len(p.waits) <= maxPolled && (requeueAt.IsZero() || at.Before(requeueAt)) {
		return at
	}
	return requeueAt
}
