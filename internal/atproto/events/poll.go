package events

import (
	"container/heap"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// PollOptions configures NewPoll.
type PollOptions struct {
	// Latest returns a repository's latest commit. It is required. See atproto.LatestCommits.
	Latest func(ctx context.Context, did string) (atproto.Commit, error)
	// Interval is the time between two polls of a repository, with 10% jitter. It defaults to 5
	// seconds.
	Interval time.Duration
	// Leading reports whether this replica is the leader. Only the leader polls. The other replicas
	// see a change after the leader has ingested it. If Leading is nil, this replica always polls.
	Leading func() bool
	// Clock defaults to the real clock.
	Clock clock.WithTicker
}

// Poll is a Source that periodically reads the latest commit of each repository. It is intended for
// a PDS that has no usable event stream. It reports a new rev as a Gap, because the rev does not
// reveal what changed.
//
// Poll reads several repositories concurrently. If the request for one repository hangs, only that
// repository's next poll is delayed.
type Poll struct {
	o   PollOptions
	hub *hub

	// Only Run accesses the fields below. Run also owns the state of each account, except during a
	// poll of that account.
	accounts  map[string]*polled
	queue     pollQueue
	held      []*polled // slow repositories that are due and wait for a free slot
	inFlight  int       // number of polls in progress
	slow      int       // number of polls of slow repositories in progress
	in        [pollStates]int
	connected bool
	ended     chan *polled // receives each account when its poll has finished
}

const (
	// maxPolls limits the number of concurrent polls. At most maxSlowPolls of them can be polls of
	// slow repositories, so that slow repositories cannot starve the others.
	maxPolls, maxSlowPolls = 16, 12
	// A repository is slow if its last poll took at least slowPollThreshold.
	slowPollThreshold = time.Second
)

var _ Source = (*Poll)(nil)

// NewPoll returns a Poll. Run starts it.
func NewPoll(o PollOptions) (*Poll, error) {
	if o.Latest == nil {
		return nil, errors.New("poll: a function that gets the latest commit is required")
	}
	if o.Interval <= 0 {
		o.Interval = 5 * time.Second
	}
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	return &Poll{o: o, hub: newHub(), accounts: map[string]*polled{}, ended: make(chan *polled, maxPolls)}, nil
}

// Subscribe implements Source.
func (p *Poll) Subscribe(did string, h Handler) (cancel func()) { return p.hub.subscribe(did, h) }

// Connected implements Source. It is true if the last poll of at least one repository succeeded.
func (p *Poll) Connected() bool { return p.hub.isConnected() }

// Run implements Source. It returns nil when ctx is done.
func (p *Poll) Run(ctx context.Context) error {
	p.syncSubscriptions()
	for ctx.Err() == nil {
		t := p.o.Clock.NewTimer(p.startDuePolls(ctx))
		select {
		case a := <-p.ended:
			p.finishPoll(a)
		case <-t.C():
		case <-p.hub.changed:
			p.syncSubscriptions()
		case <-ctx.Done():
		}
		t.Stop()
	}
	for ; p.inFlight > 0; p.inFlight-- {
		<-p.ended
	}
	p.hub.setConnected(false)
	return nil
}

// syncSubscriptions adds the repositories that have a new subscription, and removes the
// repositories that no longer have any subscription.
func (p *Poll) syncSubscriptions() {
	subscribed := map[string]bool{}
	for _, did := range p.hub.dids() {
		subscribed[did] = true
		if p.accounts[did] == nil {
			a := &polled{did: did, due: p.o.Clock.Now()}
			p.accounts[did] = a
			p.in[a.state]++
			heap.Push(&p.queue, a)
		}
	}
	for did, a := range p.accounts {
		if !subscribed[did] {
			p.in[a.state]--
			a.dropped = true
			if a.cancel != nil {
				a.cancel() // a late result must not follow the result of a newer subscription
			}
			delete(p.accounts, did)
		}
	}
	p.queue.drop()
	p.held = slices.DeleteFunc(p.held, func(a *polled) bool { return a.dropped })
	p.updateConnected()
}

// startDuePolls starts the polls that are due, up to the concurrency limits. It returns the time
// until the next poll is due.
func (p *Poll) startDuePolls(ctx context.Context) time.Duration {
	now := p.o.Clock.Now()
	for p.inFlight < maxPolls {
		a := p.next(now)
		if a == nil {
			break
		}
		if p.o.Leading != nil && !p.o.Leading() {
			p.requeue(a, pollGood, p.pause())
			continue
		}
		p.inFlight++
		if a.slow {
			p.slow++
		}
		pollCtx, cancel := context.WithCancel(ctx)
		a.cancel = cancel
		go func() { // Run waits for this goroutine
			p.pollOnce(pollCtx, a)
			cancel()
			p.ended <- a
		}()
	}
	if p.inFlight == maxPolls || len(p.queue) == 0 {
		return p.o.Interval // a finished poll or a new subscription interrupts this wait
	}
	return max(p.queue[0].due.Sub(now), time.Millisecond)
}

// next returns the next repository to poll now, or nil if there is none.
func (p *Poll) next(now time.Time) *polled {
	if len(p.held) > 0 && p.slow < maxSlowPolls {
		a := p.held[0]
		p.held = p.held[1:]
		return a
	}
	for len(p.queue) > 0 && !now.Before(p.queue[0].due) {
		a := heap.Pop(&p.queue).(*polled)
		if !a.slow || p.slow < maxSlowPolls {
			return a
		}
		p.held = append(p.held, a)
	}
	return nil
}

// finishPoll releases the slot of a finished poll and requeues the repository.
func (p *Poll) finishPoll(a *polled) {
	p.inFlight--
	a.cancel = nil
	if a.slow {
		p.slow--
	}
	a.slow = a.took >= slowPollThreshold
	if !a.dropped {
		p.requeue(a, a.found, a.wait)
	}
}

// requeue stores the result of a poll and schedules the repository's next poll.
func (p *Poll) requeue(a *polled, found pollState, wait time.Duration) {
	p.in[a.state]--
	p.in[found]++
	a.state, a.due = found, p.o.Clock.Now().Add(wait)
	heap.Push(&p.queue, a)
	p.updateConnected()
}

// updateConnected updates the hub's connection state. It ignores repositories that have not been
// polled yet.
func (p *Poll) updateConnected() {
	was := p.connected
	switch {
	case len(p.accounts) == 0 || p.in[pollGood] > 0:
		p.connected = true
	case p.in[pollFailed] > 0:
		p.connected = false
	}
	if p.connected != was {
		p.hub.setConnected(p.connected)
	}
}

// pause returns the poll interval with jitter.
func (p *Poll) pause() time.Duration {
	return p.o.Interval - p.o.Interval/10 + rand.N(p.o.Interval/5+1)
}
