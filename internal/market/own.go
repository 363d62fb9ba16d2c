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
)

// Own are the records of the market in an account of ours.
type Own interface {
	// Get a record; nil: it isn't there.
	Get(ctx context.Context, key atproto.Key) (*atproto.Record, error)
	// Put a record over the state of that CID; "": over none. A Conflict: it has another.
	Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error
	// Delete a record of that CID.
	Delete(ctx context.Context, key atproto.Key, was string) error
	// List the records of a collection, by their keys.
	List(ctx context.Context, collection string) (map[string]*atproto.Record, error)
}

const (
	// believedFor is how long a record of our own is believed to stand as it was read or
	// written last. Each write names the state that it replaces, so what somebody else has
	// written meanwhile makes it a Conflict, and is read then.
	believedFor = time.Minute
	// mostBelieved bounds how many are remembered.
	mostBelieved = 4096
)

// Memory remembers the records of accounts of ours, each for a short time: a request is
// looked at several times in its first seconds. The zero value is ready.
type Memory struct {
	once     sync.Once
	seen     *lru.Cache // ownKey → seen
	listings sync.Map   // account → *atomic.Int64
}

type ownKey struct {
	account string
	atproto.Key
}

type seen struct {
	record  *atproto.Record // nil: it wasn't there
	at      time.Time
	listing int64 // how many listings preceded it
}

// Of gives the records of an account, which is known by any name that is its own.
func (m *Memory) Of(own Own, account string, c clock.PassiveClock) Own {
	m.once.Do(func() { m.seen = lru.New(mostBelieved) })
	listings, _ := m.listings.LoadOrStore(account, new(atomic.Int64))
	return &remembered{own, m.seen, account, c, listings.(*atomic.Int64)}
}

type remembered struct {
	Own
	seen     *lru.Cache
	account  string
	clock    clock.PassiveClock
	listings *atomic.Int64
}

// Get implements Own.
func (r *remembered) Get(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
	now, listing := r.clock.Now(), r.listings.Load()
	if was, ok := r.seen.Get(ownKey{r.account, key}); ok && was.(seen).listing == listing && now.Sub(was.(seen).at).Abs() < believedFor {
		return was.(seen).record, nil
	}
	is, err := r.Own.Get(ctx, key)
	if err == nil {
		r.seen.Add(ownKey{r.account, key}, seen{is, now, listing})
	}
	return is, err
}

// Put implements Own.
func (r *remembered) Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error {
	now, listing := r.clock.Now(), r.listings.Load()
	cid, err := recordcid.Of(value)
	if err == nil {
		err = r.Own.Put(ctx, key, value, was)
	}
	if err != nil {
		r.seen.Remove(ownKey{r.account, key}) // it may be written all the same
		return err
	}
	r.seen.Add(ownKey{r.account, key}, seen{&atproto.Record{CID: cid, Value: value}, now, listing})
	return nil
}

// List implements Own. It also forgets the account's remembered records, because a listing can
// reveal a rollback.
func (r *remembered) List(ctx context.Context, collection string) (map[string]*atproto.Record, error) {
	defer r.listings.Add(1)
	return r.Own.List(ctx, collection)
}

// Delete implements Own.
func (r *remembered) Delete(ctx context.Context, key atproto.Key, was string) error {
	r.seen.Remove(ownKey{r.account, key})
	return r.Own.Delete(ctx, key, was)
}
