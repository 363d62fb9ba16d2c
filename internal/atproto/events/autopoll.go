package events

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

const (
	// idleInterval is the time between two polls of a repository in which nothing happens. It is shorter than the
	// idle timeout of an HTTP connection, so a poll does not require a TLS handshake.
	idleInterval = 25 * time.Second
	// activeInterval is the time between two polls right after a change. The interval then grows:
	// it is the time since the change, divided by the constant slowdown.
	activeInterval, slowdown = 500 * time.Millisecond, 16
	// idleSpacing and activeSpacing limit the total rate of polls on one PDS. Bluesky allows only
	// ten requests per second from one address. Polls of idle repositories are on average at least
	// idleSpacing apart. Polls of recently changed repositories are on average at least
	// activeSpacing apart.
	idleSpacing, activeSpacing = 500 * time.Millisecond, 200 * time.Millisecond
	// triggerBurst is the number of polls that a Jetstream can trigger at once. After such a burst,
	// the Jetstream can trigger at most one poll per activeInterval.
	triggerBurst = 20
	// After a repository's index fails to update, the index is not used for a time between
	// minIndexBackoff and maxIndexBackoff.
	minIndexBackoff, maxIndexBackoff = time.Second, time.Hour
	// maxJetstreamBackoff is long because polling continues without the Jetstream.
	maxJetstreamBackoff = 5 * time.Minute
)

// poller polls the subscribed repositories of an Auto.
type poller struct {
	*Auto
	// jetstream is nil if none is available.
	jetstream *Jetstream

	mu    sync.Mutex // guards repos and their fields rev, failed and progress
	repos map[string]*polledRepo
}

// polledRepo is the polling state of one repository. Only the goroutine that polls the repository
// writes the fields.
type polledRepo struct {
	did  string
	stop func()
	// triggered is signaled to start the next poll immediately.
	triggered chan struct{}

	// rev is the rev up to which events have been delivered.
	rev    string
	failed bool
	// progress is closed and replaced after each poll.
	progress chan struct{}

	index *atproto.Index
	// indexed is true if the index is up to date with the revision in the field rev. If an update
	// of the index fails, the index is not used again before retryIndex.
	indexed      bool
	retryIndex   time.Time
	indexBackoff time.Duration
	accountState
}

func newPoller(ctx context.Context, a *Auto) *poller {
	p := &poller{Auto: a, repos: map[string]*polledRepo{}}
	if url := a.jetstream(); url != "" {
		s := a.o.Stream
		s.URL, s.MinBackoff, s.MaxBackoff = url, time.Second, maxJetstreamBackoff
		var err error
		if p.jetstream, err = NewJetstream(JetstreamOptions{Stream: s, NoReplay: true}); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to use the Jetstream, polling without it", "jetstream", url)
		}
	}
	return p
}

// run polls each subscribed repository on its own goroutine, until ctx is canceled.
func (p *poller) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	if p.jetstream != nil {
		running.Go(func() { _ = p.jetstream.Run(ctx) }) // Run always returns nil
	}
	for ; ctx.Err() == nil; p.hub.wait(ctx) {
		dids := p.hub.dids()
		p.mu.Lock()
		for did, r := range p.repos {
			if _, subscribed := slices.BinarySearch(dids, did); !subscribed {
				r.stop()
				delete(p.repos, did)
			}
		}
		for _, did := range dids {
			if p.repos[did] == nil {
				ctx, stop := context.WithCancel(ctx)
				r := &polledRepo{did: did, stop: stop, triggered: make(chan struct{}, 1), progress: make(chan struct{})}
				p.repos[did] = r
				running.Go(func() { p.follow(ctx, r) })
			}
		}
		p.mu.Unlock()
	}
}

// follow polls one repository until ctx is canceled.
func (p *poller) follow(ctx context.Context, r *polledRepo) {
	client, err := p.o.Client(r.did)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to poll an account", "did", r.did)
		return
	}
	r.index = client.NewIndex(p.o.Collections)
	if p.jetstream != nil {
		triggers := rate.NewLimiter(rate.Every(activeInterval), triggerBurst)
		subscribed := false
		defer p.jetstream.Subscribe(r.did, func(e Event) {
			// The Jetstream reconnects for each new account, which causes a Gap for all accounts.
			// Only the new one needs a poll, because the others have their interval.
			if e.Kind == Gap && subscribed {
				return
			}
			subscribed = true
			if e.Kind == Identity {
				p.hub.deliver(e)
			}
			if triggers.Allow() {
				r.trigger()
			}
		})()
	}
	for polling := ctx; ; {
		rev, err := p.pollOnce(polling, client, r)
		if ctx.Err() != nil {
			return
		}
		p.finish(r, rev, err)
		if err != nil {
			klog.FromContext(ctx).V(2).Info("Failed to poll a repository", "did", r.did, "err", err)
			if sleep.On(ctx, p.o.Clock, atproto.RetryAfter(err)+activeInterval) != nil {
				return
			}
		}
		timer := p.o.Clock.NewTimer(p.interval(r.did))
		select {
		case <-ctx.Done():
		case <-timer.C():
			polling = budget.Housekeeping(ctx)
		case <-r.triggered:
			polling = ctx
		}
		timer.Stop()
	}
}

// interval returns the time until the next poll of a repository, with jitter.
func (p *poller) interval(did string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, active := p.o.Clock.Now(), 0
	sinceActive := func(did string) time.Duration { return awake.Elapsed(p.lastActive(did), now) }
	for other := range p.repos {
		if sinceActive(other)/slowdown < idleInterval {
			active++
		}
	}
	d := max(idleInterval, time.Duration(len(p.repos))*idleSpacing)
	d = min(d, max(activeInterval, time.Duration(active)*activeSpacing, sinceActive(did)/slowdown))
	return d - d/10 + rand.N(d/5)
}

// pollOnce delivers the events since the previous poll, and returns the rev up to which events have
// now been delivered.
func (p *poller) pollOnce(ctx context.Context, client *atproto.Client, r *polledRepo) (rev string, err error) {
	head, err := client.LatestCommit(ctx)
	if r.unserved() {
		r.indexed = false // the repository may be replaced before it returns
	}
	r.report(p.hub, r.did, err)
	if errors.Is(err, atproto.ErrRepoInactive) || errors.Is(err, atproto.ErrRepoNotFound) {
		return r.rev, nil
	}
	if err != nil || head.Rev == r.rev {
		return r.rev, err
	}
	gap := Event{Kind: Gap, DID: r.did, Rev: head.Rev, Reason: fmt.Sprintf("the repository advanced from rev %q", r.rev)}
	if !awake.Reached(r.retryIndex, p.o.Clock.Now()) {
		p.hub.deliver(gap)
		return head.Rev, nil
	}
	changes, at, err := r.index.Update(ctx)
	switch {
	case ctx.Err() != nil:
		return r.rev, ctx.Err()
	case err != nil:
		klog.FromContext(ctx).V(2).Info("Failed to find the changed records, requesting a resync", "did", r.did, "err", err)
		r.indexBackoff = min(max(2*r.indexBackoff, minIndexBackoff), maxIndexBackoff)
		r.indexed, r.retryIndex = false, p.o.Clock.Now().Add(r.indexBackoff)
		p.hub.deliver(gap)
		return head.Rev, nil
	case !r.indexed || at.Rev <= r.rev: // the first poll, or a rollback with no later commit
		gap.Rev = at.Rev
		p.hub.deliver(gap)
	default:
		p.hub.deliver(Event{Kind: Commit, DID: r.did, Rev: at.Rev, Since: r.rev, Ops: opsOf(changes), Polled: true})
	}
	r.indexed, r.indexBackoff = true, 0
	return at.Rev, nil
}

func opsOf(changes []atproto.Change) []Op {
	var ops []Op
	for _, c := range changes {
		op := Op{Action: "update", Collection: c.Collection, RKey: c.RKey, CID: c.After}
		switch {
		case c.Before == "":
			op.Action = "create"
		case c.After == "":
			op.Action = "delete"
		}
		ops = append(ops, op)
	}
	return ops
}

// finish stores the result of a poll. The source counts as connected unless the latest poll of
// every repository failed.
func (p *poller) finish(r *polledRepo, rev string, err error) {
	p.mu.Lock()
	r.rev, r.failed = rev, err != nil
	close(r.progress)
	r.progress = make(chan struct{})
	connected := false
	for _, other := range p.repos {
		connected = connected || !other.failed
	}
	p.mu.Unlock()
	if connected != p.hub.isConnected() {
		p.hub.setConnected(connected)
	}
}

// trigger polls a repository at once.
func (p *poller) trigger(did string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.repos[did]; r != nil {
		r.trigger()
	}
}

func (r *polledRepo) trigger() {
	select {
	case r.triggered <- struct{}{}:
	default:
	}
}

// catchUp polls a repository immediately, and waits until its events up to rev have been delivered.
func (p *poller) catchUp(ctx context.Context, did, rev string) error {
	// Wait for up to two polls. The first poll to finish may have begun before the commit, and may
	// therefore have missed it.
	for polls := 0; ; polls++ {
		p.mu.Lock()
		r := p.repos[did]
		if r == nil {
			p.mu.Unlock()
			return fmt.Errorf("catch up with %s: %w", did, ErrNoCursor)
		}
		reached, progress := r.rev >= rev, r.progress
		p.mu.Unlock()
		switch {
		case reached:
			return nil
		case polls == 2:
			return fmt.Errorf("catch up with %s: %w: polling did not reach rev %s", did, atproto.ErrUnavailable, rev)
		}
		r.trigger()
		select {
		case <-progress:
		case <-ctx.Done():
			return fmt.Errorf("catch up with %s: %w", did, ctx.Err())
		}
	}
}
