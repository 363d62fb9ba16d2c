package pgetcd

import (
	"bytes"
	"slices"
	"sort"
	"sync"

	"github.com/google/btree"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// maxHistory is how many bytes of past versions a server keeps in memory, about. A watch or a
// read that goes back further is told that its revision was compacted.
const maxHistory = 64 << 20

// item is a version of a key: what a put or a deletion made of it. It is never changed.
type item struct {
	key, value                       []byte
	create, revision, version, lease int64 // version 0: the key was deleted
}

func (i *item) size() int { return len(i.key) + len(i.value) + 100 }

// message is what the API tells of it, for the caller to change.
func (i *item) message() *mvccpb.KeyValue {
	if i == nil {
		return nil
	}
	return &mvccpb.KeyValue{
		Key: i.key, Value: i.value, CreateRevision: i.create, ModRevision: i.revision, Version: i.version, Lease: i.lease,
	}
}

// event is a change of a key, and what it was before; nil: not there, or no longer known.
type event struct{ item, previous *item }

// tree holds the keys that are there.
type tree = btree.BTreeG[*item]

const degree = 32

func byKey(a, b *item) bool { return bytes.Compare(a.key, b.key) < 0 }

func byLease(a, b *item) bool {
	if a.lease != b.lease {
		return a.lease < b.lease
	}
	return byKey(a, b)
}

// view is the store at one revision. Once it is published, nobody changes it.
type view struct {
	revision int64
	// first is the oldest revision that can be read, and that a watch can begin at.
	first  int64
	items  *tree
	leased *tree // those with a lease, by it
	events []event
	size   int // of events, in bytes
	// batch names the commit that made revision; 0: none did.
	batch int64
}

func emptyView() view {
	return view{revision: 1, items: btree.NewG(degree, byKey), leased: btree.NewG(degree, byLease)}
}

// set makes i what its key is, and returns what it was.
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

// past adds to the history.
func (v *view) past(events ...event) {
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

// after is the index of the first event after a revision.
func after(events []event, revision int64) int {
	return sort.Search(len(events), func(i int) bool { return events[i].item.revision > revision })
}

// span is a range of keys as etcd writes it: end nil is key alone, end empty has no end.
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

// each calls f with what is there in a span, in the order of keys, until f returns false.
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

// memory has the latest view.
type memory struct {
	mu      sync.Mutex
	view    view
	changed chan struct{} // closed at each change
}

func newMemory() *memory { return &memory{view: emptyView(), changed: make(chan struct{})} }

// now is the latest view, and what is closed once there is another.
func (m *memory) now() (view, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view, m.changed
}

// clone is the latest view, with keys that the caller may change.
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
