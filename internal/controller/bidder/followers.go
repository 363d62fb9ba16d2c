package bidder

import (
	"context"
	"maps"
	"slices"
	"sync"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
)

// Followers turns the events of the offers' requesters into keys of a Reconciler.
type Followers struct {
	reconciler *Reconciler
	network    *market.Network

	mu        sync.Mutex // guards the fields below
	base      context.Context
	following map[Key]context.CancelFunc // by offer and requester
	wg        sync.WaitGroup
}

// Connect makes r read and follow other accounts through a network. Start the result before the
// first reconcile.
func Connect(r *Reconciler, network *market.Network) *Followers {
	f := &Followers{reconciler: r, network: network, following: map[Key]context.CancelFunc{}}
	r.Remote, r.Follow = network, f.follow
	r.NamedOnly = network.Jetstream == ""
	r.JetstreamDown, r.DirectoryDown = network.JetstreamDown, network.DirectoryDown
	return f
}

// Start allows subscriptions until ctx is canceled. The returned function ends them, and waits
// until they have stopped.
func (f *Followers) Start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.base = ctx
	return func() {
		cancel()
		f.wg.Wait()
	}
}

// follow sets the requesters whose events an offer receives. The list may include Anyone.
func (f *Followers) follow(offer Key, dids []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for k, stop := range maps.Clone(f.following) {
		if k.Workspace == offer.Workspace && k.Offer == offer.Offer && !slices.Contains(dids, k.Requester) {
			stop()
			delete(f.following, k)
		}
	}
	for _, did := range dids {
		k := Key{Workspace: offer.Workspace, Offer: offer.Offer, Requester: did}
		if f.following[k] != nil || f.base.Err() != nil {
			continue
		}
		ctx, stop := context.WithCancel(f.base)
		f.following[k] = stop
		f.wg.Go(func() {
			defer stop()
			if did == Anyone {
				f.followEverybody(ctx, offer)
			} else {
				f.followRequester(ctx, k)
			}
		})
	}
}

// followRequester enqueues the requests of the account in k.
func (f *Followers) followRequester(ctx context.Context, k Key) {
	f.reconciler.Enqueue(k) // a stream that cannot connect reports nothing
	f.network.Follow(ctx, k.Requester, func(changed atproto.Key) {
		if changed.Collection == lexicons.MarketRequester || changed.RKey == "" {
			f.reconciler.heartbeatChanged(k)
		}
		if changed.RKey != "" && changed.Collection != lexicons.MarketRFP && changed.Collection != lexicons.MarketAward {
			return // The record is a heartbeat, or the account wrote it as a bidder.
		}
		request := k
		request.RKey = changed.RKey // an empty key resyncs the account
		f.reconciler.Enqueue(request)
	})
}

// followEverybody enqueues the requests of all accounts for an offer. It ignores missed events,
// because the offer also follows each of its tenants.
func (f *Followers) followEverybody(ctx context.Context, offer Key) {
	f.network.FollowEverybody(ctx, func(did string, changed atproto.Key) {
		if changed.RKey != "" {
			f.reconciler.Enqueue(Key{Workspace: offer.Workspace, Offer: offer.Offer, Requester: did, RKey: changed.RKey})
		} else if did == "" { // The Jetstream has failed or returned.
			f.reconciler.Enqueue(offer)
		}
	}, lexicons.MarketRFP, lexicons.MarketAward)
}
