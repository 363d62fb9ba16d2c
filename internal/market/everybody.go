package market

import (
	"context"
	"slices"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
)

// Everybody stands for all accounts, also those that nobody names.
const Everybody = events.Everybody

// FollowEverybody tells wake of each record of these collections that anybody writes, with
// the account (DID), and with an empty one that some may have been missed. It returns once
// ctx has ended, or at once where there is no Jetstream.
func (n *Network) FollowEverybody(ctx context.Context, notify func(did string, key atproto.Key), collections ...string) {
	if n.Jetstream == "" {
		return
	}
	source, err := events.NewJetstream(events.JetstreamOptions{
		Stream: events.Stream{URL: n.Jetstream, Collections: collections, Dialer: n.Dialer, Clock: n.Clock},
	})
	if err != nil {
		klog.FromContext(ctx).Error(err, "The market can't be followed", "jetstream", n.Jetstream)
		return
	}
	cancel := source.Subscribe(Everybody, func(e events.Event) {
		if e.Kind == events.Gap {
			notify("", atproto.Key{})
		}
		for _, op := range e.Ops {
			notify(e.DID, atproto.Key{Collection: op.Collection, RKey: op.RKey})
		}
	})
	defer cancel()
	if err := source.Run(ctx); err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).Error(err, "The market isn't followed any more", "jetstream", n.Jetstream)
	}
}

const (
	// keysAnnounced bounds of how many keys it is remembered who has a record, and
	// eachAnnounced how many accounts of each: anybody may write them.
	keysAnnounced, eachAnnounced = 4096, 64
)

// announced remembers which accounts have written a record of a key, the latest keys alone.
type announced struct {
	by     map[string][]string
	latest []string // the keys, oldest first
}

func (a *announced) add(did, rkey string) {
	was, known := a.by[rkey]
	if len(was) == eachAnnounced || slices.Contains(was, did) {
		return
	}
	if !known {
		if a.by == nil {
			a.by = map[string][]string{}
		}
		if len(a.latest) == keysAnnounced {
			delete(a.by, a.latest[0])
			a.latest = a.latest[1:]
		}
		a.latest = append(a.latest, rkey)
	}
	a.by[rkey] = append(was, did)
}
