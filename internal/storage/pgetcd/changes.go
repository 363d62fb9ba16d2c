package pgetcd

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/pkg/v3/traceutil"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
)

// changes is a batch of transactions. They run in sequence on a private view, and are then
// committed together. The type implements mvcc.KV, so that etcd's txn package can run the
// transactions. That package handles comparisons, nested transactions, filters, sorting and
// previous values.
type changes struct {
	mvcc.KV // nil, because package txn never calls the remaining methods
	view
	base   int64 // revision at the start of the batch
	name   int64 // random ID of the batch's commit
	made   []event
	began  int // index in made of the current transaction's first event
	leases map[int64]bool
}

// begin returns an empty batch.
func (m *memory) begin() *changes {
	v := m.clone()
	return &changes{view: v, base: v.revision, name: 1 + rand.Int64N(1<<62)}
}

// reading returns a batch that runs read-only transactions on the given view.
func reading(v view) *changes { return &changes{view: v, base: v.revision} }

// Read implements mvcc.KV.
func (c *changes) Read(mvcc.ReadTxMode, *traceutil.Trace) mvcc.TxnRead { return c }

// Write implements mvcc.KV.
func (c *changes) Write(*traceutil.Trace) mvcc.TxnWrite { return c }

// End implements mvcc.TxnRead.
func (c *changes) End() {}

// FirstRev implements mvcc.ReadView.
func (c *changes) FirstRev() int64 { return c.first }

// Rev implements mvcc.ReadView.
func (c *changes) Rev() int64 { return c.revision }

// next finishes the current transaction.
func (c *changes) next() { c.revision, c.began = c.now(), len(c.made) }

// now returns the revision that the current transaction reads.
func (c *changes) now() int64 {
	if len(c.made) > c.began {
		return c.revision + 1
	}
	return c.revision
}

// Changes implements mvcc.TxnWrite. Package txn uses only the length of the result, so the elements
// are nil.
func (c *changes) Changes() []*mvccpb.KeyValue { return make([]*mvccpb.KeyValue, len(c.made)-c.began) }

// Range implements mvcc.ReadView.
func (c *changes) Range(_ context.Context, key, end []byte, o mvcc.RangeOptions) (*mvcc.RangeResult, error) {
	now, keys := c.now(), span{key, end}
	switch {
	case o.Rev > now:
		return &mvcc.RangeResult{Count: -1, Rev: now}, mvcc.ErrFutureRev
	case o.Rev > 0 && o.Rev < c.first:
		return &mvcc.RangeResult{Count: -1}, mvcc.ErrCompacted
	}
	r := &mvcc.RangeResult{Rev: now}
	add := func(i *item) bool {
		if r.Count++; o.CountOnly || o.Limit > 0 && int64(len(r.KVs)) >= o.Limit {
			return true // The item is only counted.
		}
		kv := i.message()
		if o.FastKeysOnly { // etcd also omits the lease.
			kv.Value, kv.Lease = nil, 0
		}
		r.KVs = append(r.KVs, kv)
		return true
	}
	if o.Rev > 0 && o.Rev < now {
		for _, i := range c.at(o.Rev, keys) {
			add(i)
		}
	} else {
		c.each(keys, add)
	}
	return r, nil
}

// at returns the items as of a past revision, by undoing all later events.
func (c *changes) at(revision int64, keys span) []*item {
	is := map[string]*item{}
	c.each(keys, func(i *item) bool {
		is[string(i.key)] = i
		return true
	})
	for _, events := range [][]event{c.made, c.events} {
		for _, e := range slices.Backward(events[after(events, revision):]) {
			switch {
			case !keys.has(e.item.key):
			case e.previous == nil:
				delete(is, string(e.item.key))
			default:
				is[string(e.item.key)] = e.previous
			}
		}
	}
	was := make([]*item, 0, len(is))
	for _, i := range is {
		was = append(was, i)
	}
	slices.SortFunc(was, func(a, b *item) int { return bytes.Compare(a.key, b.key) })
	return was
}

func (c *changes) change(i *item) { c.made = append(c.made, event{i, c.set(i)}) }

// Put implements mvcc.WriteView.
func (c *changes) Put(key, value []byte, id lease.LeaseID) int64 {
	i := &item{key: key, value: value, create: c.revision + 1, revision: c.revision + 1, version: 1, lease: int64(id)}
	if is, ok := c.items.Get(i); ok {
		i.create, i.version = is.create, is.version+1
	}
	c.change(i)
	return i.revision
}

// DeleteRange implements mvcc.WriteView.
func (c *changes) DeleteRange(key, end []byte) (n, revision int64) {
	var gone []*item
	c.each(span{key, end}, func(i *item) bool {
		gone = append(gone, i)
		return true
	})
	c.drop(gone)
	return int64(len(gone)), c.now()
}

func (c *changes) drop(gone []*item) {
	for _, i := range gone {
		c.change(&item{key: i.key, revision: c.revision + 1})
	}
}

// revoke deletes a lease and the keys attached to it.
func (c *changes) revoke(id int64) {
	var gone []*item
	c.leased.AscendRange(&item{lease: id}, &item{lease: id + 1}, func(i *item) bool {
		gone = append(gone, i)
		return true
	})
	c.drop(gone)
	delete(c.leases, id)
}

// lessor lets package txn check whether a lease exists.
type lessor struct {
	lease.Lessor // nil, because package txn never calls the remaining methods
	leases       map[int64]bool
}

// Lookup implements lease.Lessor.
func (l lessor) Lookup(id lease.LeaseID) *lease.Lease {
	if l.leases[int64(id)] {
		return &lease.Lease{ID: id}
	}
	return nil
}
