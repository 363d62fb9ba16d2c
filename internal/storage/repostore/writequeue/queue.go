// Package writequeue orders the writes that one process makes to each account.
//
// The reference PDS has no queue of its own. Concurrent writes to a repository compete for an SQLite lock,
// and each loser repeats its work after a growing delay. Throughput therefore falls as concurrency rises,
// and a write that keeps losing fails with an unknown outcome. Writers of one record compete for its intent
// in the same way. A [Queue] limits the concurrent writes of an account, and admits one writer per record.
//
// The queue affects only the order of writes. Their correctness depends on intents and compare-and-swap.
package writequeue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// Slots is the number of concurrent writes to one account. It is high enough to keep a PDS busy across a
// network, and low enough that the PDS repeats little work.
const Slots = 4

// ErrTimeout means that a write did not get its turn in time.
var ErrTimeout = errors.New("timed out in the account's write queue")

// Class is the priority of a write.
type Class int

// The classes, from the highest priority to the lowest.
const (
	User Class = iota
	Market
	Status
	classes
)

// maxSkips keeps the low-priority classes from starving. A waiting class gets one turn after this
// many writes of higher classes have overtaken it.
var maxSkips = [classes]int{Market: 3, Status: 7}

// Request describes what a write needs.
type Request struct {
	// Account identifies the repository, and Record identifies the record in it.
	Account, Record string
	// Slots is how many of the account's slots the write occupies. If it is zero, the write
	// reserves only the record, and does not wait for writes of other records.
	Slots int
}

// Queue holds the waiting and running writes of all accounts. The zero value is ready to use.
type Queue struct {
	mu       sync.Mutex // guards the fields below, the accounts and the tickets
	accounts map[string]*account
	tickets  uint64
}

// account is the state of an account that has waiting or running writes.
type account struct {
	waiting []*Ticket       // in the order of their creation
	records map[string]bool // records that a ticket holds
	used    int             // occupied slots
	skips   [classes]int
}

// Ticket is the place of one write in the queue. It keeps that place across the write's attempts. Only one
// goroutine at a time may use a ticket.
type Ticket struct {
	queue    *Queue
	class    Class
	number   uint64
	deadline time.Time // zero means no limit

	request Request
	account *account // nil unless the ticket is waiting or holding
	holding bool
	waited  bool
	granted chan struct{}
}

// NewTicket returns a ticket for a write that runs under ctx. The write may spend half of ctx's
// remaining time in the queue. The other half is left for performing the write.
func (q *Queue) NewTicket(ctx context.Context, class Class) *Ticket {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.tickets++
	t := &Ticket{queue: q, class: class, number: q.tickets}
	if deadline, ok := ctx.Deadline(); ok {
		t.deadline = deadline.Add(-time.Until(deadline) / 2)
	}
	return t
}

// Waiting returns the number of writes that are waiting for their turn.
func (q *Queue) Waiting() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, a := range q.accounts {
		n += len(a.waiting)
	}
	return n
}

// Active reports whether any ticket is waiting for or holding a record of the account.
func (q *Queue) Active(account string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.accounts[account] != nil
}

// Acquire releases the record and slots that the ticket holds, and then waits until the request r
// is granted. It reports whether it had to wait. The ticket holds nothing during the wait or after
// an error. The error is either ErrTimeout or ctx.Err().
func (t *Ticket) Acquire(ctx context.Context, r Request) (waited bool, err error) {
	if t.enqueue(r) {
		return false, nil
	}
	var timeout <-chan time.Time
	if !t.deadline.IsZero() {
		timeout = time.After(time.Until(t.deadline))
	}
	select {
	case <-t.granted:
		return true, nil
	case <-timeout:
		err = ErrTimeout
	case <-ctx.Done():
		err = ctx.Err()
	}
	t.Release()
	return true, err
}

// enqueue submits r, and reports whether it was granted immediately.
func (t *Ticket) enqueue(r Request) bool {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.holding && t.request == r {
		return true
	}
	previous := t.request.Account
	t.leave()
	a := q.accounts[r.Account]
	if a == nil {
		if q.accounts == nil {
			q.accounts = map[string]*account{}
		}
		a = &account{records: map[string]bool{}}
		q.accounts[r.Account] = a
	}
	t.request, t.account, t.granted = r, a, make(chan struct{})
	i, _ := slices.BinarySearchFunc(a.waiting, t, func(x, y *Ticket) int { return cmp.Compare(x.number, y.number) })
	a.waiting = slices.Insert(a.waiting, i, t)
	q.dispatch(r.Account)
	if previous != r.Account {
		q.dispatch(previous)
	}
	t.waited = t.waited || !t.holding
	return t.holding
}

// Release gives up whatever the ticket holds. The ticket can be used again.
func (t *Ticket) Release() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	if t.account != nil {
		t.leave()
		t.queue.dispatch(t.request.Account)
	}
}

// Holding reports whether the ticket holds a record.
func (t *Ticket) Holding() bool {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	return t.holding
}

// Waited reports whether any call of Acquire had to wait.
func (t *Ticket) Waited() bool { return t.waited }

// leave removes the ticket from its account.
func (t *Ticket) leave() {
	switch a := t.account; {
	case t.holding:
		delete(a.records, t.request.Record)
		a.used -= t.request.Slots
	case a != nil:
		a.remove(t)
	}
	t.account, t.holding = nil, false
}

func (a *account) remove(t *Ticket) {
	a.waiting = slices.DeleteFunc(a.waiting, func(w *Ticket) bool { return w == t })
}

// dispatch grants every request of an account that can run now, and forgets the account if it is idle.
func (q *Queue) dispatch(name string) {
	a := q.accounts[name]
	if a == nil {
		return
	}
	for t := a.next(); t != nil; t = a.next() {
		a.remove(t)
		a.records[t.request.Record] = true
		a.used += t.request.Slots
		t.holding = true
		close(t.granted)
	}
	if len(a.records) == 0 {
		delete(q.accounts, name)
	}
}

// next selects the ticket to grant, or returns nil if no ticket can run. A request that needs no
// slots may overtake an older request for the same record. It may do so only while the older
// request cannot get its slots.
func (a *account) next() *Ticket {
	var oldest [classes]*Ticket
	var yielding *Ticket
	for _, t := range a.waiting {
		switch {
		case a.records[t.request.Record]:
		case t.request.Slots > 0:
			oldest[t.class] = cmp.Or(oldest[t.class], t)
		case slices.ContainsFunc(oldest[:], func(o *Ticket) bool { return o != nil && o.request.Record == t.request.Record }):
			yielding = cmp.Or(yielding, t)
		default:
			return t
		}
	}
	var chosen *Ticket
	for class, t := range oldest {
		if t != nil && (chosen == nil || a.skips[class] >= maxSkips[class]) {
			chosen = t
		}
	}
	if chosen == nil || a.used+chosen.request.Slots > Slots {
		return yielding
	}
	a.skips[chosen.class] = 0
	for class := chosen.class + 1; class < classes; class++ {
		if oldest[class] != nil {
			a.skips[class]++
		}
	}
	return chosen
}
