package events

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

const (
	// backstopInterval is the time between two polls of a repository while its stream is connected.
	backstopInterval = 5 * time.Minute
	// backstopTick is how often the backstop looks for polls that are due. A stream also has this
	// long to deliver a commit that a poll has found.
	backstopTick = 2 * time.Second
	// maxBackstopPolls limits the number of concurrent polls.
	maxBackstopPolls = 8
)

// backstop polls the repositories behind a stream, so that a stream only makes things faster. A
// stream can be refused, or can stay connected and omit an account. The backstop polls every
// backstopInterval, and every idleInterval while the stream or the poll fails. It delivers a Gap
// if the repository has commits that the subscribers may have missed.
type backstop struct {
	Stream
	hub   *hub
	repos map[string]*backstopRepo
}

// backstopRepo is the polling state of one repository.
type backstopRepo struct {
	accountState
	// polledAt is when the repository was last polled, or first seen behind a connected stream.
	polledAt time.Time
	// found is a rev from the last poll that the stream had not delivered, or empty.
	found string
}

// startBackstop polls the subscribed repositories of u, unless s has no way to poll. The returned
// function stops the polling and waits for it.
func (s Stream) startBackstop(ctx context.Context, u *hub) (stop func()) {
	if s.Latest == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	b := &backstop{Stream: s, hub: u}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for sleep.On(ctx, s.Clock, backstopTick) == nil {
			b.tick(ctx)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// tick reports the commits that the stream has failed to deliver, and runs the polls that are due.
func (b *backstop) tick(ctx context.Context) {
	connected := b.hub.isConnected()
	b.syncSubscriptions(connected)
	now := b.Clock.Now()
	var polls errgroup.Group
	polls.SetLimit(maxBackstopPolls)
	for did, r := range b.repos {
		if r.found > b.hub.completeRev(did) {
			b.reportMissed(did, r.found)
		}
		r.found = ""
		if !r.polledAt.IsZero() && awake.Elapsed(r.polledAt, now) < b.interval(r, connected) {
			continue
		}
		r.polledAt = now
		polls.Go(func() error {
			b.poll(ctx, did, r)
			return nil
		})
	}
	_ = polls.Wait() // the polls return no errors
}

// interval returns the time between two polls of a repository.
func (b *backstop) interval(r *backstopRepo, connected bool) time.Duration {
	d := idleInterval
	if connected && r.failures == 0 {
		d = backstopInterval
	}
	return max(d, time.Duration(len(b.repos))*idleSpacing)
}

// syncSubscriptions makes b.repos match the subscriptions. Behind a connected stream, a new
// subscriber has just received a Gap, so its first poll can wait.
func (b *backstop) syncSubscriptions(connected bool) {
	repos := map[string]*backstopRepo{}
	for _, s := range b.hub.all() {
		r := b.repos[s.did]
		if r == nil {
			r = &backstopRepo{}
			if connected {
				r.polledAt = b.Clock.Now()
			}
		}
		repos[s.did] = r
	}
	delete(repos, Everybody)
	b.repos = repos
}

func (b *backstop) poll(ctx context.Context, did string, r *backstopRepo) {
	before := b.hub.completeRev(did)
	head, err := b.Latest(ctx, did)
	if ctx.Err() != nil {
		return
	}
	r.report(b.hub, did, err)
	switch {
	case err != nil:
		klog.FromContext(ctx).V(2).Info("Failed to poll a repository", "did", did, "err", err)
	case head.Rev == before:
	case head.Rev > before && b.hub.isConnected():
		r.found = head.Rev
	default: // The stream is down, or the repository was rolled back.
		b.reportMissed(did, head.Rev)
	}
}

func (b *backstop) reportMissed(did, rev string) {
	reason := fmt.Sprintf("the repository advanced from rev %q", b.hub.completeRev(did))
	b.hub.deliver(Event{Kind: Gap, DID: did, Rev: rev, Reason: reason})
}
