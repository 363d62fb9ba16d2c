package market

import (
	"context"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/lexicons"
)

// An account can move to another PDS without sending an event. Follow therefore resolves its DID
// again after resolveAfter, or after resolveInOutage while its event source or the directory fails.
const resolveInOutage = time.Minute

// An outage is reported if a source is disconnected during outageChecks consecutive checks.
const connectionCheckInterval, outageChecks = 10 * time.Second, 3

// followedCollections are the collections whose changes Follow reports.
var followedCollections = []string{
	lexicons.MarketOffering, lexicons.MarketRFP, lexicons.MarketBid, lexicons.MarketAward, lexicons.MarketReceipt,
	lexicons.MarketRequester, lexicons.MarketExecutor, VouchCollection,
}

// stream is the event source of one PDS. It runs while any account on that PDS is followed.
type stream struct {
	*events.Auto
	followers int
	stop      context.CancelFunc
}

type streams struct {
	wg      sync.WaitGroup
	running map[string]*stream // by PDS
}

// Follow watches an account until ctx is canceled. Whenever the account changes a market record or
// a vouch record, Follow calls notify with the record's key. An empty key means that events may
// have been missed. Follow sends an empty key when it starts, and both during and after an outage.
// Events are only hints, so callers must read the records.
func (n *Network) Follow(ctx context.Context, did string, notify func(atproto.Key)) {
	n.follow(ctx, did, nil, notify)
}

// follow implements Follow. The caller signals the given channel when it expects the account to
// respond to a record soon.
func (n *Network) follow(ctx context.Context, did string, expected <-chan struct{}, notify func(atproto.Key)) {
	for wait := time.Second; ; {
		c, err := n.client(ctx, did, false)
		if err == nil {
			n.followAt(ctx, c.Host(), did, expected, notify)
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
func (n *Network) followAt(ctx context.Context, host, did string, expected <-chan struct{}, notify func(atproto.Key)) {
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
			notify(atproto.Key{Collection: op.Collection, RKey: op.RKey})
		}
	})
	defer cancel()
	health := n.Clock.NewTicker(connectionCheckInterval)
	defer health.Stop()
	directoryDown := false
	for failedChecks, resolved := 0, n.Clock.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-health.C():
			wasDown := failedChecks >= outageChecks
			if failedChecks++; source.Connected() {
				failedChecks = 0
			}
			if wasDown != (failedChecks >= outageChecks) {
				n.recordEvent(did)
				notify(atproto.Key{})
			}
			age := awake.Elapsed(resolved, n.Clock.Now())
			failing := failedChecks > 0 || directoryDown || !n.known(did).unansweredSince.IsZero()
			if age < resolveAfter && (!failing || age < resolveInOutage) {
				continue
			}
		case <-expected:
			source.Expect(did)
			continue
		case <-changed:
		}
		resolved = n.Clock.Now()
		if c, err := n.locate(ctx, did); err == nil && c.Host() != host {
			return
		}
		if down := n.DirectoryDown(did); down != directoryDown {
			directoryDown = down
			notify(atproto.Key{})
		}
	}
}

// acquireStream returns the shared event stream of a PDS. Call the returned function when you no
// longer need the stream.
func (n *Network) acquireStream(ctx context.Context, host string) (source *events.Auto, release func(), err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.streams.running[host]
	if s == nil {
		source, err := events.NewAuto(events.AutoOptions{
			Stream:    events.Stream{URL: host, Collections: followedCollections, Dialer: n.Dialer, Clock: n.Clock},
			Client:    func(did string) (*atproto.Client, error) { return n.newClient(host, did) },
			Jetstream: n.Jetstream, DisablePublicJetstream: n.DisablePublicJetstream,
		})
		if err != nil {
			return nil, nil, err
		}
		// The stream must not depend on the context of its first follower. It stops when the last
		// follower has finished with it.
		running, stop := context.WithCancel(context.WithoutCancel(ctx))
		s = &stream{Auto: source, stop: stop}
		n.streams.running[host] = s
		n.streams.wg.Go(func() {
			if err := source.Run(running); err != nil && running.Err() == nil {
				klog.FromContext(running).Error(err, "PDS event stream stopped", "pds", host)
			}
		})
	}
	s.followers++
	return s.Auto, func() { n.release(host, s) }, nil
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
