package repostore

import (
	"context"
	"math"

	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Quota bounds what workspaces have. What a client creates is refused before it comes
// here; of the records that appear by themselves those without room get no object. They
// are remembered as those beyond a collection's bound are, cost no request, and get
// their objects as soon as there is room. Records that had an object before the views
// were lost get it again in any case.
type Quota interface {
	// Free is for how many more objects, and for how many bytes of them, there is room
	// in the workspace: math.MaxInt and math.MaxInt64 where that has no bound. limited
	// is false where neither has.
	Free(ctx context.Context, workspace string) (objects int, bytes int64, limited bool, err error)
	// Take takes room for an object of size bytes, as encoded. key is its storage key,
	// /<resource>/<workspace>/<name>. ok is false where there is none. Else done must be
	// called, with etcd's revision at which the object was made; 0: it wasn't.
	Take(ctx context.Context, key string, size int) (done func(revision int64), ok bool, err error)
}

// Two things bound how many records become objects by themselves: a collection, and
// the workspace. Those without room are remembered here.
//
// A collection bounds how many records of somebody else's account come into a
// workspace. What counts is how many records of the kind have an identity, whoever
// bound them.
//
// The bound is exact, over all replicas: the transaction that makes a child near
// the bound compares that no record has got an object since the count. Further
// away than roomMargin the count alone decides; it could be overshot only if more
// than roomMargin children were on their way to etcd at once.

// roomMargin is how near to the bound each child's transaction compares the count.
// Far from it this would let many children appear only one at a time.
const roomMargin = 128

// admit lets a record appear by c, if there is room, else fails with errFull. Near
// the bound one at a time is admitted here: done ends its turn.
func (s *Store) admit(ctx context.Context, m *mount, c *child) (done func(), err error) {
	n, _, err := s.db.CountObjects(ctx, m.Workspace, m.Repo.DID())
	if err != nil {
		return nil, err
	}
	if n+roomMargin < c.of.MaxItems {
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
	c.room = at
	return func() { m.admitting.Release(1) }, nil
}

// beyondLocked is where the records of a kind without room are remembered.
func (m *mount) beyondLocked(nsid string) *backlog.Waiting {
	b := m.beyond[nsid]
	if b == nil {
		b = &backlog.Waiting{}
		m.beyond[nsid] = b
	}
	return b
}

// wanting remembers a record that has no object, of size bytes, for want of room; 0: it
// isn't known.
func (m *mount) wanting(key atproto.Key, size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Default || m.collected[key.Collection] != nil { // else nothing makes it appear any more
		m.beyondLocked(key.Collection).Add(key, size)
	}
}

// unbounded is the bound of a kind that no collection bounds.
const unbounded = -1

// boundLocked is how many records of a kind a collection lets have an object.
func (m *mount) boundLocked(nsid string) int {
	if c := m.collected[nsid]; c != nil && !m.Default {
		return c.MaxItems
	}
	return unbounded
}

// wantingByKind are the kinds of which records want room, with how many a collection
// lets there be.
func (m *mount) wantingByKind() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]int{}
	for nsid, b := range m.beyond {
		if b.Len() > 0 {
			out[nsid] = m.boundLocked(nsid)
		}
	}
	return out
}

// roomFor takes as many of the records that want room as there is room for. It
// asks etcd alone, and only where some want.
func (m *mount) roomFor(ctx context.Context) ([]atproto.Key, error) {
	kinds := m.wantingByKind()
	if len(kinds) == 0 {
		return nil, nil
	}
	free, err := m.hub.free(ctx, m.Workspace)
	if err != nil {
		return nil, err
	}
	for nsid, most := range kinds { // before any is taken: what fails must not lose it
		if kinds[nsid], err = m.roomOf(ctx, nsid, most); err != nil {
			return nil, err
		}
	}
	var out []atproto.Key
	for nsid, room := range kinds {
		out = append(out, m.take(nsid, room, &free)...)
	}
	return out, nil
}

// roomOf is for how many more records of a kind a collection that bounds it has room.
func (m *mount) roomOf(ctx context.Context, nsid string, most int) (int, error) {
	s := m.hub.storeFor(nsid)
	switch {
	case s == nil:
		return 0, nil
	case most == unbounded:
		return math.MaxInt, nil
	}
	n, _, err := s.db.CountObjects(ctx, m.Workspace, m.Repo.DID())
	return max(0, most-n), err
}

// tooFew tells whether a workspace has too little free for what wants room.
func (m *mount) tooFew(nsid string, free backlog.Capacity) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.beyond[nsid].TooLarge(free) || free.Records() == 0
}

// take takes the first n records that want room and for which there is some in free.
// Where it knows none by name though there are some, the repository is compared.
func (m *mount) take(nsid string, n int, free *backlog.Capacity) []atproto.Key {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.beyond[nsid]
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

// resyncState is what wants room, and may learn so, while a repository is compared.
type resyncState struct {
	collected map[string]*mountedCollection
	beyond    map[string]*backlog.Waiting
}

// beginComparison tells the collections that a comparison begins.
func (m *mount) beginComparison(stores []*Store) resyncState {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := resyncState{map[string]*mountedCollection{}, map[string]*backlog.Waiting{}}
	for _, s := range stores {
		nsid := s.mapper.Collection()
		c := m.collected[nsid]
		if c == nil && !m.Default {
			continue
		}
		b := m.beyondLocked(nsid)
		b.Begin()
		out.beyond[nsid] = b
		if c != nil {
			out.collected[nsid] = c
		}
	}
	return out
}

// endComparison tells them that it has ended, and whether it is complete.
func (m *mount) endComparison(begun resyncState, complete bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range begun.beyond {
		b.End()
	}
	for _, c := range begun.collected {
		c.compared = c.compared || complete
	}
}

// fill takes, of the records that nobody has bound, sorted, those for which c, which
// may be nil, and the workspace have room; the others want some.
func (m *mount) fill(ctx context.Context, nsid string, c *mountedCollection, b *backlog.Waiting, unbound []atproto.Key, free int) ([]atproto.Key, error) {
	room := 0
	if len(unbound) > 0 {
		most := unbounded
		if c != nil && !m.Default {
			m.mu.Lock()
			most = c.MaxItems
			m.mu.Unlock()
		}
		var err error
		if room, err = m.roomOf(ctx, nsid, most); err != nil {
			return nil, err
		}
	}
	n := min(room, free, len(unbound))
	m.mu.Lock()
	defer m.mu.Unlock()
	b.Replace(unbound[n:])
	return unbound[:n], nil
}

// free is Room's.
func (h *Hub) free(ctx context.Context, workspace string) (s backlog.Capacity, err error) {
	if h.room != nil {
		s.Objects, s.Bytes, s.Limited, err = h.room.Free(ctx, workspace)
	}
	if !s.Limited {
		s.Objects, s.Bytes = math.MaxInt, math.MaxInt64
	}
	return s, err
}

func (h *Hub) take(ctx context.Context, ref objectdb.Ref, size int) (done func(int64), ok bool, err error) {
	if h.room == nil {
		return func(int64) {}, true, nil
	}
	return h.room.Take(ctx, ref.Key, size)
}

// takeRoom takes room for an object, of size bytes, that is about to be made of a
// record, or fails with errFull.
func (s *Store) takeRoom(ctx context.Context, ref objectdb.Ref, obj runtime.Object) (done func(revision int64), size int, err error) {
	if s.hub.room == nil {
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

// beyondWorkspaceLocked is how many records want room that no collection counts.
func (m *mount) beyondWorkspaceLocked() (n int) {
	for nsid, b := range m.beyond {
		if m.boundLocked(nsid) == unbounded {
			n += b.Len()
		}
	}
	return n
}
