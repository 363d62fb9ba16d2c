package events

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// polled is the polling state of one repository.
type polled struct {
	did string
	// rev and inactive are the repository's last known state.
	rev      string
	inactive bool
	// state is the result of the last poll, and due is the time of the next poll.
	state pollState
	due   time.Time
	// slow is true if the last poll took at least slowPollThreshold.
	slow bool
	// cancel cancels the poll in progress. It is nil between polls.
	cancel context.CancelFunc
	// dropped is true if the repository no longer has a subscription.
	dropped bool

	// These fields are set by pollOnce. They hold the poll's result (found), the delay before the
	// next poll (wait) and the poll's duration (took).
	found      pollState
	wait, took time.Duration
}

// pollState is the result of a poll.
type pollState int

const (
	pollPending pollState = iota // not polled yet
	pollGood
	pollFailed
	pollStates
)

// pollOnce reads a repository's latest commit, and delivers an event for each change.
func (p *Poll) pollOnce(ctx context.Context, a *polled) {
	begin := p.o.Clock.Now()
	commit, err := p.o.Latest(ctx, a.did)
	a.took = p.o.Clock.Since(begin)
	a.found, a.wait = pollGood, p.pause()
	switch {
	case ctx.Err() != nil:
		return
	case errors.Is(err, atproto.ErrRepoInactive):
		if !a.inactive {
			a.inactive = true
			p.hub.deliver(Event{Kind: Account, DID: a.did, Status: "inactive"})
		}
		return
	case err != nil:
		klog.FromContext(ctx).V(2).Info("Poll of the latest commit failed", "did", a.did, "err", err)
		a.found, a.wait = pollFailed, max(a.wait, atproto.RetryAfter(err))
		return
	}
	if a.inactive {
		a.inactive = false
		p.hub.deliver(Event{Kind: Account, DID: a.did, Active: true})
	}
	if a.rev != commit.Rev {
		reason := fmt.Sprintf("the repository advanced from rev %q", a.rev)
		a.rev = commit.Rev
		p.hub.deliver(Event{Kind: Gap, DID: a.did, Rev: commit.Rev, Reason: reason})
	}
}

// pollQueue is a min-heap of repositories, ordered by the time of their next poll.
type pollQueue []*polled

var _ heap.Interface = (*pollQueue)(nil)

// Len implements heap.Interface.
func (q *pollQueue) Len() int { return len(*q) }

// Less implements heap.Interface.
func (q *pollQueue) Less(i, j int) bool { return (*q)[i].due.Before((*q)[j].due) }

// Swap implements heap.Interface.
func (q *pollQueue) Swap(i, j int) { (*q)[i], (*q)[j] = (*q)[j], (*q)[i] }

// Push implements heap.Interface.
func (q *pollQueue) Push(a any) { *q = append(*q, a.(*polled)) }

// Pop implements heap.Interface.
func (q *pollQueue) Pop() any {
	last := len(*q) - 1
	a := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	return a
}

// drop removes the repositories that are marked as dropped.
func (q *pollQueue) drop() {
	n := len(*q)
	*q = slices.DeleteFunc(*q, func(a *polled) bool { return a.dropped })
	if len(*q) != n {
		heap.Init(q)
	}
}
