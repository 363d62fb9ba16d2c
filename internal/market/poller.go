package market

import (
	"maps"
	"sync"
	"time"
)

// Schedule lists the times at which to poll for a response. This installation writes a record, and
// another account responds to it. Each time is a multiple of how long the write took. That unit is
// useful because the other account makes a known number of similar PDS calls before it responds.
type Schedule []int

// These are the schedules for the three waits in the market protocol.
var (
	// AwaitBid allows for a delay of up to one second before the bidder receives the rfp.
	AwaitBid = Schedule{2, 3, 4, 5, 6, 7, 9, 11, 14}
	// AwaitAward starts polling once the requester has had time to read the bid, check the executor
	// claim and write the award.
	AwaitAward = Schedule{3, 4, 5, 7}
	// AwaitGuest is the schedule for awaiting a guest's receipt. Its first poll leaves the bidder
	// time to claim the award, start the guest and write the receipt. It assumes that the guest is
	// a local process. A virtual machine takes too long to boot for this schedule.
	AwaitGuest = Schedule{6, 7, 8, 9, 11, 14, 18, 24}
)

const (
	// minPollUnit and maxPollUnit limit the unit of a Schedule.
	minPollUnit, maxPollUnit = 70 * time.Millisecond, 250 * time.Millisecond
	// The Poller polls only while at most maxPolled keys are waiting. If more keys are waiting, the
	// PDSes are busy. Polling is unnecessary in that case, because only an idle PDS delays its
	// events.
	maxPolled = 4
)

// Poller decides when to read a record that another account is about to write. Polling is faster
// than waiting for an event. The reference PDS implementation delays events by up to a second when
// it is idle, but a read returns the new record immediately. The zero value is ready to use, and a
// nil Poller never polls.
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
