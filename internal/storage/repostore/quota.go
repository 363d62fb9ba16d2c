package repostore

import (
	"context"
	"math"

	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Quota limits the objects that are created automatically from records. (A client's create request
// is checked before it reaches the storage.) A record that exceeds the quota gets no object until
// there is capacity. While the record waits, it causes no PDS requests. A collection's limit works
// the same way. If a record had an object before the views were lost, that object is always
// rebuilt.
type Quota interface {
	// Free returns how many more objects and bytes the workspace can hold. If either number has no
	// limit, it is math.MaxInt or math.MaxInt64. The result "limited" is false if neither number
	// has a limit.
	Free(ctx context.Context, workspace string) (objects int, bytes int64, limited bool, err error)
	// Take reserves capacity for an object. The argument size is the length of the encoded object
	// in bytes, and key is its storage key, /<resource>/<workspace>/<name>. If the quota is
	// exhausted, ok is false. Otherwise the caller must call done and pass the etcd revision of the
	// object's creation. It passes 0 if the object was not created.
	Take(ctx context.Context, key string, size int) (done func(revision int64), ok bool, err error)
}

// Two limits apply to records that become objects automatically: the collection's MaxItems and the
// workspace's quota. This file tracks the records that exceed these limits.
//
// A collection limits how many records of another account enter a workspace. A record of the
// collection's kind counts toward the limit if it has an identity, even if a user bound it.
//
// The limit is exact across replicas. The objects are counted before a child is created. Near the
// limit, the creating transaction also checks that no record has received an object since that
// count. The transaction skips this check if the count is more than limitMargin below the limit.
// The limit could then be exceeded only if more than limitMargin children were being created
// concurrently.

// limitMargin defines when a collection is near its limit. Within this many objects of the limit,
// the transaction that creates a child verifies the number of objects. If every transaction did so,
// children could be created only one at a time.
const limitMargin = 128

// admit returns errFull if the child's collection has reached its limit. Near the limit, only one
// child is admitted at a time. The caller must call the returned function so that the next child
// can be admitted.
func (s *Store) admit(ctx context.Context, m *mount, c *child) (done func(), err error) {
	n, _, err := s.db.CountObjects(ctx, m.Workspace, m.Repo.DID())
	if err != nil {
		return nil, err
	}
	if n+limitMargin < c.of.MaxItems {
		return func() {}, nil
	}
	if err := m.admitting.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	n, at, err := s.db.CountObjects(ctx, m.Workspace, m.Repo.DID())
	if err == nil && n >= c.of.MaxItems {
		err = errFull
	}
	if err != nil {
		m.admitting.Release(1)
		return nil, err
	}
	c.countedAt = at
	return func() { m.admitting.Release(1) }, nil
}

// overLimitLocked returns the set of a kind's records that wait for capacity, and creates the set
// if necessary.
func (m *mount) overLimitLocked(nsid string) *backlog.Waiting {
	b := m.overLimit[nsid]
	if b == nil {
		b = &backlog.Waiting{}
		m.overLimit[nsid] = b
	}
	return b
}

// markOverLimit remembers a record that has no object because a limit was reached. size is the
// object's size in bytes, or 0 if it is unknown.
func (m *mount) markOverLimit(key atproto.Key, size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Default || m.collected[key.Collection] != nil { // Otherwise the record is no longer served automatically.
		m.overLimitLocked(key.Collection).Add(key, size)
	}
}

// unbounded is the limit value for a kind that no collection limits.
const unbounded = -1

// limitLocked returns the collection's limit on the number of objects of a kind, or unbounded.
func (m *mount) limitLocked(nsid string) int {
	if c := m.collected[nsid]; c != nil && !m.Default {
		return c.MaxItems
	}
	return unbounded
}

// overLimitKinds returns the kinds that have records waiting for capacity, each with its
// collection's limit.
func (m *mount) overLimitKinds() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]int{}
	for nsid, b := range m.overLimit {
		if b.Len() > 0 {
			out[nsid] = m.limitLocked(nsid)
		}
	}
	return out
}

// takeAdmissible removes and returns as many waiting records as there is capacity for. It reads
// only etcd, and only if records are waiting.
func (m *mount) takeAdmissible(ctx context.Context) ([]atproto.Key, error) {
	kinds := m.overLimitKinds()
	if len(kinds) == 0 {
		return nil, nil
	}
	free, err := m.hub.free(ctx, m.Workspace)
	if err != nil {
		return nil, err
	}
	for nsid, limit := range kinds { // Count every kind before removing any record, so that an error loses no record.
		if kinds[nsid], err = m.remainingItems(ctx, nsid, limit); err != nil {
			return nil, err
		}
	}
	var out []atproto.Key
	for nsid, remaining := range kinds {
		out = append(out, m.take(nsid, remaining, &free)...)
	}
	return out, nil
}

// remainingItems returns how many more objects of a kind fit within the collection's limit.
func (m *mount) remainingItems(ctx context.Context, nsid string, limit int) (int, error) {
	s := m.hub.storeFor(nsid)
	switch {
	case s == nil:
		return 0, nil
	case limit == unbounded:
		return math.MaxInt, nil
	}
	n, _, err := s.db.CountObjects(ctx, m.Workspace, m.Repo.DID())
	return max(0, limit-n), err
}

// quotaExhausted reports whether the workspace's free capacity is too small for a waiting record.
func (m *mount) quotaExhausted(nsid string, free backlog.Capacity) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.overLimit[nsid].TooLarge(free) || free.Records() == 0
}

// take removes and returns the first n waiting records that fit into the free capacity. For some
// waiting records, only their number is stored, and not their keys. If only such records are left,
// take requests a resync to find the keys.
func (m *mount) take(nsid string, n int, free *backlog.Capacity) []atproto.Key {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.overLimit[nsid]
	if b.Len() == 0 || n <= 0 || free.Records() <= 0 {
		return nil
	}
	if b.OnlyUnnamed() {
		m.progress.RequestResync("capacity is available again")
	}
	keys := b.TakeFitting(n, free)
	for _, key := range keys {
		b.Remove(key)
	}
	return keys
}

// resyncState holds the collections and the waiting records that a running resync updates.
type resyncState struct {
	collected map[string]*mountedCollection
	overLimit map[string]*backlog.Waiting
}

// beginResync notifies the collections and the sets of waiting records that a resync is starting.
func (m *mount) beginResync(stores []*Store) resyncState {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := resyncState{map[string]*mountedCollection{}, map[string]*backlog.Waiting{}}
	for _, s := range stores {
		nsid := s.mapper.Collection()
		c := m.collected[nsid]
		if c == nil && !m.Default {
			continue
		}
		b := m.overLimitLocked(nsid)
		b.Begin()
		out.overLimit[nsid] = b
		if c != nil {
			out.collected[nsid] = c
		}
	}
	return out
}

// endResync notifies the collections and the sets of waiting records that the resync has ended.
// complete is true if the resync succeeded.
func (m *mount) endResync(begun resyncState, complete bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range begun.overLimit {
		b.End()
	}
	for _, c := range begun.collected {
		c.compared = c.compared || complete
	}
}

// fill receives a sorted list of records that have no object. It returns the first records of the
// list, as many as fit into the workspace and into the collection c. It marks the remaining records
// as waiting for capacity. The argument c may be nil.
func (m *mount) fill(ctx context.Context, nsid string, c *mountedCollection, b *backlog.Waiting, unbound []atproto.Key, free int) ([]atproto.Key, error) {
	remaining := 0
	if len(unbound) > 0 {
		limit := unbounded
		if c != nil && !m.Default {
			m.mu.Lock()
			limit = c.MaxItems
			m.mu.Unlock()
		}
		var err error
		if remaining, err = m.remainingItems(ctx, nsid, limit); err != nil {
			return nil, err
		}
	}
	n := min(remaining, free, len(unbound))
	m.mu.Lock()
	defer m.mu.Unlock()
	b.Replace(unbound[n:])
	return unbound[:n], nil
}

// free returns the workspace's free capacity according to the quota.
func (h *Hub) free(ctx context.Context, workspace string) (s backlog.Capacity, err error) {
	if h.quota != nil {
		s.Objects, s.Bytes, s.Limited, err = h.quota.Free(ctx, workspace)
	}
	if !s.Limited {
		s.Objects, s.Bytes = math.MaxInt, math.MaxInt64
	}
	return s, err
}

func (h *Hub) take(ctx context.Context, ref objectdb.Ref, size int) (done func(int64), ok bool, err error) {
	if h.quota == nil {
		return func(int64) {}, true, nil
	}
	return h.quota.Take(ctx, ref.Key, size)
}

// reserveQuota reserves quota for an object that is about to be created from a record, and returns
// the object's size in bytes. It returns errFull if the quota is exhausted.
func (s *Store) reserveQuota(ctx context.Context, ref objectdb.Ref, obj runtime.Object) (done func(revision int64), size int, err error) {
	if s.hub.quota == nil {
		return func(int64) {}, 0, nil
	}
	data, err := s.db.Encode(obj)
	if err != nil {
		return nil, 0, err
	}
	done, ok, err := s.hub.take(ctx, ref, len(data))
	if err == nil && !ok {
		err = errFull
	}
	return done, len(data), err
}

// overQuotaLocked returns the number of waiting records, counting only the kinds that no collection
// limits.
func (m *mount) overQuotaLocked() (n int) {
	for nsid, b := range m.overLimit {
		if m.limitLocked(nsid) == unbounded {
			n += b.Len()
		}
	}
	return n
}
