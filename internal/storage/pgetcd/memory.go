package pgetcd

import (
	"bytes"
	"slices"
	"sort"
	"sync"

	"github.com/google/btree"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// maxHistory is the approximate size in bytes of the history that a server keeps in memory. If a
// watch or read request asks for an older revision, it fails with etcd's compaction error.
const maxHistory = 64 << 20

// item is one immutable version of a key, created by a put or a deletion.
type item struct {
	key, value                       []byte
	create, revision, version, lease int64 // Version 0 marks a deletion.
}

func (i *item) size() int { return len(i.key) + len(i.value) + 100 }

// message returns the item as a new API message, which the caller may modify.
func (i *item) message() *mvccpb.KeyValue {
	if i == nil {
		return nil
	}
	return &mvccpb.KeyValue{
		Key: i.key, Value: i.value, CreateRevision: i.create, ModRevision: i.revision, Version: i.version, Lease: i.lease,
	}
}

// event is a change to a key. previous is nil if the key did not exist, or if its earlier version
// is no longer known.
type event struct{ item, previous *item }

// tree holds the current version of each existing key.
type tree = btree.BTreeG[*item]

const degree = 32

func byKey(a, b *item) bool { return bytes.Compare(a.key, b.key) < 0 }

func byLease(a, b *item) bool {
	if a.lease != b.lease {
		return a.lease < b.lease
	}
	return byKey(a, b)
}

// view is the store at one revision. It is immutable once it is published.
type view struct {
	revision int64
	// first is the oldest revision at which a read or a watch can start.
	first  int64
	items  *tree
	leased *tree // items that have a lease, ordered by lease
	events []event
	size   int // size of events, in bytes
	// batch is the ID of the commit that created the view's revision, or 0 if there is no such
	// commit.
	batch int64
}

func emptyView() view {
	return view{revision: 1, items: btree.NewG(degree, byKey), leased: btree.NewG(degree, byLease)}
}

// set stores i as the current version of its key, and returns the previous version.
func (v *view) set(i *item) (previous *item) {
	if i.version == 0 {
		previous, _ = v.items.Delete(i)
	} else {
		previous, _ = v.items.ReplaceOrInsert(i)
	}
	if previous != nil && previous.lease != 0 {
		v.leased.Delete(previous)
	}
	if i.version != 0 && i.lease != 0 {
		v.leased.ReplaceOrInsert(i)
	}
	return previous
}

// addHistory appends events to the history.
func (v *view) addHistory(events ...event) {
	v.events = append(v.events, events...)
	for _, e := range events {
		v.size += e.item.size()
	}
}

// forget drops the history before a revision.
func (v *view) forget(first int64) {
	if first <= v.first {
		return
	}
	n := after(v.events, first-1)
	for _, e := range v.events[:n] {
		v.size -= e.item.size()
	}
	v.first, v.events = first, slices.Clone(v.events[n:])
}

// after returns the index of the first event after a revision.
func after(events []event, revision int64) int {
	return sort.Search(len(events), func(i int) bool { return events[i].item.revision > revision })
}

// span is a range of keys. If end is nil, the span contains only its first key. If end is empty but
// not nil, the span has no upper bound.
type span struct{ key, end []byte }

func (s span) has(key []byte) bool {
	switch {
	case s.end == nil:
		return bytes.Equal(key, s.key)
	case bytes.Compare(key, s.key) < 0:
		return false
	}
	return len(s.end) == 0 || bytes.Compare(key, s.end) < 0
}

// each calls f for the items in a span, in key order, until f returns false.
func (v *view) each(s span, f func(*item) bool) {
	from := &item{key: s.key}
	switch {
	case s.end == nil:
		if i, ok := v.items.Get(from); ok {
			f(i)
		}
	case len(s.end) == 0:
		v.items.AscendGreaterOrEqual(from, f)
	default:
		v.items.AscendRange(from, &item{key: s.end}, f)
	}
}

// memory holds the latest view.
type memory struct {
	mu      sync.Mutex
	view    view
	changed chan struct{} // closed and replaced on each change
}

func newMemory() *memory { return &memory{view: emptyView(), changed: make(chan struct{})} }

// now returns the latest view, and a channel that is closed when a newer view is published.
func (m *memory) now() (view, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view, m.changed
}

// clone returns a copy of the latest view, whose keys the caller may modify.
func (m *memory) clone() view {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cloneLocked()
}

func (m *memory) cloneLocked() view {
	v := m.view
	v.items, v.leased = v.items.Clone(), v.leased.Clone()
	return v
}

func (m *memory) publishLocked(v view) {
	if v.size > maxHistory {
		v.forget(v.events[len(v.events)/2].item.revision + 1)
	}
	m.view = v
	close(m.changed)
	m.changed = make(chan struct{})
}
