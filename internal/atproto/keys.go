package atproto

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/bluesky-social/indigo/atproto/identity"
	"golang.org/x/sync/singleflight"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// KeyResolver finds the key that signs an account's commits.
type KeyResolver interface {
	// SigningKey returns an account's key. If the last argument is true, the key is read again in
	// case it was rotated. Pass true after a signature has failed to verify. The result is then
	// ErrDirectoryUnavailable if a rotation cannot be ruled out.
	SigningKey(ctx context.Context, did string, fresh bool) (atcrypto.PublicKey, error)
}

// IdentitySource reads the identity of an account. DIDResolver and PDSIdentity implement it.
type IdentitySource interface {
	// Resolve reads the account's DID document.
	Resolve(ctx context.Context, did string) (*identity.Identity, error)
}

const (
	// keyTTL is how long a key is cached. A rotation is detected earlier, when a signature fails to
	// verify.
	keyTTL = 12 * time.Hour
	// keyRefreshInterval is the minimum time between lookups that are caused by invalid signatures.
	keyRefreshInterval = 10 * time.Second
	// A failed lookup is cached for minKeyRetry. That period doubles with each failure, up to
	// maxKeyRetry. While a DID document is unavailable, most callers therefore get the error
	// immediately. Without the cache, their lookups would delay the later events of a stream.
	minKeyRetry, maxKeyRetry = time.Second, time.Minute
	// maxCachedKeys limits the size of the cache, which would otherwise grow as tenants come and
	// go. A full cache evicts the key of the least recently used account. If that key is needed
	// again, it costs one lookup.
	maxCachedKeys = 32768
)

// Keys is a KeyResolver that caches the keys from an IdentitySource. If the source fails, the
// cached key remains in use.
type Keys struct {
	source IdentitySource
	clock  clock.PassiveClock
	flight singleflight.Group

	mu   sync.Mutex // guards the entries of keys
	keys *lru.Cache // DID → *cachedKey
}

// cachedKey is the cache entry for one account.
type cachedKey struct {
	// key is the result of the last successful lookup, or nil. The field named "at" is the time of
	// that lookup.
	key atcrypto.PublicKey
	at  time.Time
	// err is the error of the last lookup, and is cached until retryAt. failures counts consecutive
	// failed lookups.
	err      error
	failures int
	retryAt  time.Time
	// home is the account's PDS, and former lists its earlier keys. Both were read at the time
	// historyAt.
	home      string
	former    []atcrypto.PublicKey
	historyAt time.Time
}

var _ KeyResolver = (*Keys)(nil)

// NewKeys returns a cache for source. All clients of a process should share one cache. If clk is
// nil, the real clock is used.
func NewKeys(source IdentitySource, clk clock.PassiveClock) *Keys {
	if clk == nil {
		clk = clock.RealClock{}
	}
	return &Keys{source: source, clock: clk, keys: lru.New(maxCachedKeys)}
}

// SigningKey implements KeyResolver.
func (k *Keys) SigningKey(ctx context.Context, did string, fresh bool) (atcrypto.PublicKey, error) {
	known, done, err := k.fromCache(did, fresh)
	if done {
		return known, err
	}
	// The lookup is shared, so it must continue if one caller's context is canceled.
	ch := k.flight.DoChan(did, func() (any, error) {
		key, err := k.fetch(context.WithoutCancel(ctx), did)
		k.store(did, key, err)
		return key, err
	})
	select {
	case r := <-ch:
		if err = r.Err; err == nil {
			return r.Val.(atcrypto.PublicKey), nil
		}
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
	if known != nil && !mayHaveRotated(fresh, err) {
		return known, nil
	}
	return nil, fmt.Errorf("signing key of %s: %w", did, err)
}

// mayHaveRotated reports whether a caller that doubts the cached key has failed to learn the current one.
func mayHaveRotated(fresh bool, err error) bool {
	return fresh && errors.Is(err, ErrDirectoryUnavailable)
}

// fromCache returns the cached result. The boolean is true if that result is still valid. Otherwise
// the caller must look up the key, and the returned key is the previous one or nil.
func (k *Keys) fromCache(did string, fresh bool) (key atcrypto.PublicKey, done bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.cached(did)
	if c == nil {
		return nil, false, nil
	}
	now := k.clock.Now()
	failedRecently := now.Before(c.retryAt)
	if failedRecently && (c.key == nil || mayHaveRotated(fresh, c.err)) {
		return nil, true, fmt.Errorf("signing key of %s: %w", did, c.err)
	}
	if c.key == nil {
		return nil, false, nil
	}
	ttl := keyTTL
	if fresh {
		ttl = keyRefreshInterval
	}
	return c.key, awake.Elapsed(c.at, now) < ttl || failedRecently, nil
}

// cached returns an account's cache entry, or nil. The caller must hold k.mu.
func (k *Keys) cached(did string) *cachedKey {
	c, _ := k.keys.Get(did)
	known, _ := c.(*cachedKey)
	return known
}

func (k *Keys) store(did string, key atcrypto.PublicKey, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.cached(did)
	if c == nil {
		c = &cachedKey{}
		k.keys.Add(did, c)
	}
	now := k.clock.Now()
	if err == nil {
		*c = cachedKey{key: key, at: now}
		return
	}
	c.err = err
	c.retryAt = now.Add(min(minKeyRetry<<min(c.failures, 10), maxKeyRetry))
	c.failures++
}

func (k *Keys) fetch(ctx context.Context, did string) (atcrypto.PublicKey, error) {
	ident, err := k.source.Resolve(ctx, did)
	if err != nil {
		return nil, err
	}
	key, err := ident.PublicKey()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadData, err)
	}
	return key, nil
}
