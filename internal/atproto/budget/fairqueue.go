package budget

import (
	"slices"
	"time"
)

// fairQueue orders the requests that wait for one host. It implements start-time fair queueing
// (Goyal, Vin, Chen 1996). A flow holds the requests of one tenant or account. A turn is the
// permission to send one request.
//
// Each flow has a virtual start time, which advances by one turn with each request. The flow with
// the earliest start time is served first, so busy flows are served round-robin. A new flow waits
// only until the current round ends, even if the other flows have long queues.
//
// Budget.mu guards the queue.
type fairQueue struct {
	// now is the queue's virtual time. It advances by one turn in each round.
	now int64
	// flows contains the flows that have waiting requests. An idle flow also stays in the map while
	// its start time is later than the queue's virtual time. Otherwise its next request would be
	// treated as the request of a new flow. The map is empty if no request is waiting.
	flows   map[string]*flow
	waiting int    // number of waiting requests
	events  uint64 // counter for flow.served and flow.joined
}

// turn is the length of a turn in virtual time. It is divisible by every number from 1 to 16, which
// avoids rounding.
const turn = int64(720720)

// flow contains the waiting requests of one sender. A sender is a tenant, an account that has no
// tenant, or the server's housekeeping.
type flow struct {
	name string
	// due is the virtual time at which the flow's next turn starts.
	due int64
	// served and joined break ties between flows with the same due time. Each is a past value of
	// the counter fairQueue.events. The field served is set whenever the flow is served, and is 0
	// before that. The field joined is set when the flow joins the queue.
	served, joined uint64
	// lines has one queue for each queueClass. The flow alternates between these queues, so that
	// neither class can starve the other.
	lines [lines][]*waiter
	next  queueClass // the class to serve next
}

// queueClass selects one of the two queues of a flow.
type queueClass int

const (
	// bulk is the class of ordinary calls.
	bulk queueClass = iota
	// prerequisite is the class of calls on which the account's other calls depend. Examples are
	// opening a session, reading the latest commit and reading the account's identity.
	prerequisite
	lines
)

// waiter is a request in the queue.
type waiter struct {
	flow  *flow // nil after the request has left the queue
	line  queueClass
	until time.Time     // when the wait times out
	ended chan struct{} // closed when the wait ends, after err is set
	err   error         // nil if the request can be sent
}

func (f *flow) waiting() int { return len(f.lines[bulk]) + len(f.lines[prerequisite]) }

// position returns how many of the flow's requests are served before the request at index i of
// class l.
func (f *flow) position(l queueClass, i int) int {
	other := len(f.lines[lines-1-l])
	if f.next == l {
		return i + min(other, i)
	}
	return i + min(other, i+1)
}

// flow returns the flow with the given name. If no such flow exists, it returns a new flow without
// adding it to the queue.
func (t *fairQueue) flow(name string) *flow {
	f := t.flows[name]
	if f == nil {
		f = &flow{name: name}
	}
	if f.waiting() == 0 {
		f.due, f.joined = max(f.due, t.now), t.events+1
	}
	return f
}

// add appends a request to the queue.
func (t *fairQueue) add(name string, l queueClass, until time.Time) *waiter {
	f := t.flow(name)
	t.events++
	if t.flows == nil {
		t.flows = map[string]*flow{}
	}
	t.flows[name] = f
	w := &waiter{flow: f, line: l, until: until, ended: make(chan struct{})}
	f.lines[l] = append(f.lines[l], w)
	t.waiting++
	return w
}

// ahead returns how many requests would be served before a new request.
func (t *fairQueue) ahead(name string, l queueClass) int {
	f := t.flow(name)
	return t.before(f, f.position(l, len(f.lines[l])))
}

// aheadOf returns how many requests are served before w.
func (t *fairQueue) aheadOf(w *waiter) int {
	return t.before(w.flow, w.flow.position(w.line, slices.Index(w.flow.lines[w.line], w)))
}

// before returns how many requests, in all flows, are served earlier than the request at the given
// position in f.
func (t *fairQueue) before(f *flow, position int) int {
	at, n := f.due+int64(position)*turn, position
	for _, g := range t.flows {
		if g == f || g.due > at {
			continue
		}
		k := int((at - g.due) / turn) // turn k is the last turn of g that starts no later than at
		earlier := k
		if exact := (at-g.due)%turn == 0; !exact || k < position || (k == position && g.precedes(f)) {
			earlier++
		}
		n += min(earlier, g.waiting())
	}
	return n
}

// precedes breaks a tie between two flows with the same due time. It reports whether f has waited
// longer than g.
func (f *flow) precedes(g *flow) bool {
	if f.served != g.served {
		return f.served < g.served
	}
	return f.joined < g.joined
}

// pop removes and returns the next request. The queue must not be empty.
func (t *fairQueue) pop() *waiter {
	var first *flow
	for _, f := range t.flows {
		if f.waiting() == 0 {
			continue
		}
		if first == nil || f.due < first.due || (f.due == first.due && f.precedes(first)) {
			first = f
		}
	}
	l := first.next
	if len(first.lines[l]) == 0 {
		l = lines - 1 - l
	}
	w := first.lines[l][0]
	first.next = lines - 1 - l
	t.now = max(t.now, first.due) + turn/int64(len(t.flows))
	first.due += turn
	t.events++
	first.served = t.events
	t.remove(w)
	return w
}

// remove deletes w from the queue. If w was not served, the next request takes its place.
func (t *fairQueue) remove(w *waiter) {
	l := &w.flow.lines[w.line]
	*l = slices.DeleteFunc(*l, func(o *waiter) bool { return o == w })
	w.flow = nil
	if t.waiting--; t.waiting == 0 {
		*t = fairQueue{}
		return
	}
	for name, f := range t.flows {
		if f.waiting() == 0 && f.due <= t.now {
			delete(t.flows, name)
		}
	}
}

// oldest returns the request that has waited longest, or nil if the queue is empty. All requests
// have the same timeout, so this request expires first.
func (t *fairQueue) oldest() (w *waiter) {
	for _, f := range t.flows {
		for _, l := range f.lines {
			if len(l) > 0 && (w == nil || l[0].until.Before(w.until)) {
				w = l[0]
			}
		}
	}
	return w
}
