package market

import (
	"context"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/lexicons"
)

// Followers adds a key to a work queue whenever there is a change to a record that the key depends
// on. All keys that follow the same account share one subscription.
type Followers[K comparable] struct {
	network *Network
	enqueue func(K)

	mu        sync.Mutex // guards the fields below
	base      context.Context
	accounts  map[string]*followed[K]
	follows   map[K][]string
	announced announced
	wg        sync.WaitGroup
}

type followed[K comparable] struct {
	by   map[K]string // the record key that each follower waits for
	stop context.CancelFunc
	// The channel named expected is signaled when a work queue key starts to wait for a record.
	expected chan struct{}
	// unusedSince is when the last key stopped following the account.
	unusedSince time.Time
}

// keepFollowing is how long a subscription to an account stays open once no key follows the
// account. The next request usually involves the same bidder, and can reuse the stream.
const keepFollowing = 10 * time.Minute

// NewFollowers returns an empty set of subscriptions. The callback must not block.
func NewFollowers[K comparable](n *Network, enqueue func(K)) *Followers[K] {
	return &Followers[K]{network: n, enqueue: enqueue, accounts: map[string]*followed[K]{}, follows: map[K][]string{}}
}

// Run follows the accounts until ctx is canceled, and waits for the subscriptions to stop.
func (f *Followers[K]) Run(ctx context.Context) {
	f.mu.Lock()
	f.base = ctx
	for did, a := range f.accounts {
		f.startLocked(did, a)
	}
	f.mu.Unlock()
	defer f.wg.Wait()
	ticker := f.network.Clock.NewTicker(keepFollowing / 10)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
			f.stopUnused()
		}
	}
}

// stopUnused ends the subscriptions that no key has used for keepFollowing.
func (f *Followers[K]) stopUnused() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for did, a := range f.accounts {
		if len(a.by) == 0 && f.network.Clock.Since(a.unusedSince) >= keepFollowing {
			if a.stop != nil {
				a.stop()
			}
			delete(f.accounts, did)
		}
	}
}

// Announced returns the accounts that recently wrote a bid with the given record key. Bids are
// collected only while at least one work queue key follows the wildcard account Everybody.
func (f *Followers[K]) Announced(rkey string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.announced.by[rkey])
}

// Follow subscribes the work queue key k to one record key in the given accounts. The new
// subscription replaces any previous subscription of k. The wildcard account Everybody matches only
// bids.
func (f *Followers[K]) Follow(k K, rkey string, dids []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	was := f.follows[k]
	for _, did := range dids {
		a := f.accounts[did]
		if a == nil {
			a = &followed[K]{by: map[K]string{}, expected: make(chan struct{}, 1)}
			f.accounts[did] = a
			f.startLocked(did, a)
		}
		if a.by[k] != rkey {
			signal(a.expected)
		}
		a.by[k] = rkey
	}
	if f.follows[k] = dids; len(dids) == 0 {
		delete(f.follows, k)
	}
	for _, did := range was {
		f.dropLocked(k, did)
	}
}

// dropLocked unsubscribes k from an account that it no longer follows.
func (f *Followers[K]) dropLocked(k K, did string) {
	for _, still := range f.follows[k] {
		if still == did {
			return
		}
	}
	a := f.accounts[did]
	delete(a.by, k)
	if len(a.by) == 0 {
		a.unusedSince = f.network.Clock.Now()
	}
}

func (f *Followers[K]) startLocked(did string, a *followed[K]) {
	if f.base == nil || f.base.Err() != nil {
		return
	}
	ctx, stop := context.WithCancel(f.base)
	a.stop = stop
	enqueueLocked := func(changed atproto.Key) {
		for k, rkey := range a.by {
			if changed.RKey == "" || changed.RKey == rkey {
				f.enqueue(k)
			}
		}
	}
	f.wg.Go(func() {
		defer stop()
		if did == Everybody {
			f.network.FollowEverybody(ctx, func(by string, changed atproto.Key) {
				f.mu.Lock()
				defer f.mu.Unlock()
				switch {
				case by == "":
				case changed.RKey == "":
					return // A contract also follows the account that has won it.
				default:
					f.announced.add(by, changed.RKey)
				}
				enqueueLocked(changed)
			}, lexicons.MarketBid)
			return
		}
		f.network.follow(ctx, did, a.expected, func(changed atproto.Key) {
			f.mu.Lock()
			defer f.mu.Unlock()
			enqueueLocked(changed)
		})
	})
}
