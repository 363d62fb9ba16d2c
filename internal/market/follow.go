package market

import (
	"context"
	"strings"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/lexicons"
)

// migrationCheckInterval is how often a followed account's DID is resolved again, in case it has moved without an event.
const migrationCheckInterval = time.Hour

// stream is the event stream of one PDS. It runs while any account on that PDS is followed.
type stream struct {
	events.Source
	followers int
	stop      context.CancelFunc
}

type streams struct {
	wg      sync.WaitGroup
	running map[string]*stream // by PDS
}

// Follow calls notify with the key of each market record or vouch that an account changes, until ctx is
// canceled. An empty key means that events may have been missed, as happens at the start and after an
// outage. Events are only hints, so callers must read the records.
func (n *Network) Follow(ctx context.Context, did string, notify func(atproto.Key)) {
	for wait := time.Second; ; {
		c, err := n.client(ctx, did, false)
		if err == nil {
			n.followAt(ctx, c.Host(), did, notify)
			wait = time.Second
		} else if ctx.Err() == nil {
			klog.FromContext(ctx).V(1).Info("Failed to follow account, retrying", "did", did, "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-n.Clock.After(wait):
			wait = min(2*wait, time.Minute)
		}
	}
}

// followAt follows an account on one PDS until ctx is canceled or the account moves.
func (n *Network) followAt(ctx context.Context, host, did string, notify func(atproto.Key)) {
	source, release, err := n.acquireStream(ctx, host)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to subscribe to PDS events", "pds", host)
		return
	}
	defer release()
	changed := make(chan struct{}, 1)
	cancel := source.Subscribe(did, func(e events.Event) {
		n.recordEvent(did)
		n.proofs.observe(e)
		if e.Kind != events.Commit {
			notify(atproto.Key{})
		}
		if e.Kind == events.Account || e.Kind == events.Identity {
			signal(changed)
		}
		for _, op := range e.Ops {
			if strings.HasPrefix(op.Collection, lexicons.Market) || op.Collection == VouchCollection {
				notify(atproto.Key{Collection: op.Collection, RKey: op.RKey})
			}
		}
	})
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-n.Clock.After(migrationCheckInterval):
		}
		if c, err := n.client(ctx, did, true); err == nil && c.Host() != host {
			return
		}
	}
}

// acquireStream returns the shared event stream of a PDS. Call release when you no longer need it.
func (n *Network) acquireStream(ctx context.Context, host string) (source events.Source, release func(), err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.streams.running[host]
	if s == nil {
		source, err := events.NewFirehose(events.FirehoseOptions{
			Stream: events.Stream{URL: host, Dialer: n.Dialer, Clock: n.Clock},
		})
		if err != nil {
			return nil, nil, err
		}
		// The stream outlives its first follower, and stops when the last one releases it.
		running, stop := context.WithCancel(context.WithoutCancel(ctx))
		s = &stream{Source: source, stop: stop}
		n.streams.running[host] = s
		n.streams.wg.Go(func() {
			if err := source.Run(running); err != nil && running.Err() == nil {
				klog.FromContext(running).Error(err, "PDS event stream stopped", "pds", host)
			}
		})
	}
	s.followers++
	return s.Source, func() { n.release(host, s) }, nil
}

func (n *Network) release(host string, s *stream) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if s.followers--; s.followers == 0 {
		s.stop()
		delete(n.streams.running, host)
	}
}

// Wait blocks until all streams have stopped.
func (n *Network) Wait() { n.streams.wg.Wait() }
