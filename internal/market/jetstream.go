package market

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
)

// Everybody is the wildcard that matches all accounts.
const Everybody = events.Everybody

// FollowEverybody calls notify whenever any account changes a record in the given collections. An
// empty key means that events may have been missed: those of one account, or of all accounts if the DID
// is also empty. Each new account of the network causes the former. FollowEverybody returns when ctx is
// canceled, or immediately if no Jetstream is configured.
func (n *Network) FollowEverybody(ctx context.Context, notify func(did string, key atproto.Key), collections ...string) {
	if n.Jetstream == "" {
		return
	}
	source, err := events.NewJetstream(events.JetstreamOptions{
		Stream: events.Stream{URL: n.Jetstream, Collections: collections, Dialer: n.Dialer, Clock: n.Clock},
	})
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to subscribe to market events", "jetstream", n.Jetstream)
		return
	}
	cancel := source.Subscribe(Everybody, func(e events.Event) {
		n.proofs.observe(e)
		if e.Kind == events.Gap {
			notify(strings.TrimPrefix(e.DID, Everybody), atproto.Key{})
		}
		for _, op := range e.Ops {
			notify(e.DID, atproto.Key{Collection: op.Collection, RKey: op.RKey})
		}
	})
	defer cancel()
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { n.watchJetstream(ctx, source, func() { notify("", atproto.Key{}) }) })
	if err := source.Run(ctx); err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).Error(err, "Market event stream stopped", "jetstream", n.Jetstream)
	}
}

// jetstreamGrace is how long the Jetstream must be disconnected before JetstreamDown reports it.
const jetstreamGrace = 2 * time.Minute

// JetstreamDown reports whether FollowEverybody has been unable to connect for some time.
// FollowEverybody sends an empty DID and key whenever the result may have changed.
func (n *Network) JetstreamDown() bool { return n.jetstreamOutages.Load() > 0 }

// watchJetstream counts a source in n.jetstreamOutages while it is down, until ctx is canceled.
func (n *Network) watchJetstream(ctx context.Context, source events.Source, changed func()) {
	health := n.Clock.NewTicker(connectionCheckInterval)
	defer health.Stop()
	var counted int32
	defer func() { n.jetstreamOutages.Add(-counted) }()
	for downFor := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-health.C():
		}
		downFor += connectionCheckInterval
		if source.Connected() {
			downFor = 0
		}
		var down int32
		if downFor >= jetstreamGrace {
			down = 1
		}
		if down != counted {
			n.jetstreamOutages.Add(down - counted)
			counted = down
			changed()
		}
	}
}

const (
	// maxAnnouncedKeys limits the number of record keys in the index, and maxAccountsPerKey limits
	// the number of accounts for each key. The limits are required because any account on the
	// network can write records that end up in the index.
	maxAnnouncedKeys, maxAccountsPerKey = 4096, 64
)

// announced is an index from recently written record keys to the accounts that wrote them.
type announced struct {
	by     map[string][]string
	latest []string // the keys, oldest first
}

func (a *announced) add(did, rkey string) {
	was, known := a.by[rkey]
	if len(was) == maxAccountsPerKey || slices.Contains(was, did) {
		return
	}
	if !known {
		if a.by == nil {
			a.by = map[string][]string{}
		}
		if len(a.latest) == maxAnnouncedKeys {
			delete(a.by, a.latest[0])
			a.latest = a.latest[1:]
		}
		a.latest = append(a.latest, rkey)
	}
	a.by[rkey] = append(was, did)
}
