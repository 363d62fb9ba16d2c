package requester

import (
	"time"

	"golang.org/x/sync/singleflight"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"
)

const (
	// bindingTTL is how long the name of a deployment's AtprotoRepo is cached. Without the cache, a
	// burst of contracts would read the whole deployment once per contract. A stale entry is
	// harmless. It has the same effect as requesting the guest a moment earlier.
	bindingTTL = time.Second
	// maxCachedBindings limits the size of the cache.
	maxCachedBindings = 256
)

// bindingCache stores which AtprotoRepo contains each deployment's record.
type bindingCache struct {
	clock  clock.PassiveClock
	flight singleflight.Group
	seen   *lru.Cache // uid → binding
}

type binding struct {
	repo string
	at   time.Time
}

func newBindingCache(c clock.PassiveClock) *bindingCache {
	return &bindingCache{clock: c, seen: lru.New(maxCachedBindings)}
}

// of returns the name of a deployment's AtprotoRepo. On a cache miss, it calls the given
// function.
func (b *bindingCache) of(uid types.UID, read func() (string, error)) (string, error) {
	repo, err, _ := b.flight.Do(string(uid), func() (any, error) {
		now := b.clock.Now()
		if was, ok := b.seen.Get(uid); ok && now.Sub(was.(binding).at).Abs() < bindingTTL {
			return was.(binding).repo, nil
		}
		repo, err := read()
		if err == nil {
			b.seen.Add(uid, binding{repo, now})
		}
		return repo, err
	})
	return repo.(string), err
}
