package market

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// Own reads and writes the market records of one of the installation's accounts.
type Own interface {
	// Get returns a record, or nil if it does not exist.
	Get(ctx context.Context, key atproto.Key) (*atproto.Record, error)
	// Put replaces a record if it has the given CID, or creates the record if the given CID is
	// empty. A mismatch causes a Conflict.
	Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error
	// Delete deletes a record if it has the given CID. A mismatch causes a Conflict.
	Delete(ctx context.Context, key atproto.Key, was string) error
	// List returns the records of a collection by record key.
	List(ctx context.Context, collection string) (map[string]*atproto.Record, error)
}

const (
	// recordCacheTTL is how long a record is cached after a read or a write. A stale record is
	// harmless, because every write is a compare-and-swap. A write that is based on a stale record
	// fails with a Conflict, and the record is then read again.
	recordCacheTTL = time.Minute
	// maxCachedRecords limits the size of the cache.
	maxCachedRecords = 4096
)

// RecordCache briefly caches the installation's own records, because a request is reconciled several times
// in its first seconds. The zero value is ready to use.
type RecordCache struct {
	once     sync.Once
	seen     *lru.Cache // ownKey → cacheEntry
	listings sync.Map   // account → *atomic.Int64
}

type ownKey struct {
	account string
	atproto.Key
}

type cacheEntry struct {
	record  *atproto.Record // nil if the record did not exist
	at      time.Time
	listing int64 // the account's number of listings when the entry was cached
}

// Of returns a wrapper around the given client that uses the cache. The account argument can be any
// name that uniquely identifies the account.
func (m *RecordCache) Of(own Own, account string, c clock.PassiveClock) *CachedRecords {
	m.once.Do(func() { m.seen = lru.New(maxCachedRecords) })
	listings, _ := m.listings.LoadOrStore(account, new(atomic.Int64))
	return &CachedRecords{own, m.seen, account, c, listings.(*atomic.Int64)}
}

// CachedRecords implements Own with a RecordCache.
type CachedRecords struct {
	Own
	seen     *lru.Cache
	account  string
	clock    clock.PassiveClock
	listings *atomic.Int64
}

// AssumeAbsent caches a record as absent without reading it. If the record does exist, the next
// write to it fails with a Conflict.
func (r *CachedRecords) AssumeAbsent(key atproto.Key) {
	r.seen.Add(ownKey{r.account, key}, cacheEntry{nil, r.clock.Now(), r.listings.Load()})
}

// Get implements Own.
func (r *CachedRecords) Get(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
	now, listing := r.clock.Now(), r.listings.Load()
	if was, ok := r.seen.Get(ownKey{r.account, key}); ok && was.(cacheEntry).listing == listing && awake.Elapsed(was.(cacheEntry).at, now).Abs() < recordCacheTTL {
		return was.(cacheEntry).record, nil
	}
	is, err := r.Own.Get(ctx, key)
	if err == nil {
		r.seen.Add(ownKey{r.account, key}, cacheEntry{is, now, listing})
	}
	return is, err
}

// Put implements Own.
func (r *CachedRecords) Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error {
	now, listing := r.clock.Now(), r.listings.Load()
	cid, err := recordcid.Of(value)
	if err == nil {
		err = r.Own.Put(ctx, key, value, was)
	}
	if err != nil {
		r.seen.Remove(ownKey{r.account, key}) // the write may have succeeded despite the error
		return err
	}
	r.seen.Add(ownKey{r.account, key}, cacheEntry{&atproto.Record{CID: cid, Value: value}, now, listing})
	return nil
}

// List implements Own. It also invalidates the account's cached records, because the result can
// reveal that the repository was rolled back.
func (r *CachedRecords) List(ctx context.Context, collection string) (map[string]*atproto.Record, error) {
	defer r.listings.Add(1)
	return r.Own.List(ctx, collection)
}

// Delete implements Own.
func (r *CachedRecords) Delete(ctx context.Context, key atproto.Key, was string) error {
	r.seen.Remove(ownKey{r.account, key})
	return r.Own.Delete(ctx, key, was)
}
