package repository

import "github.com/ipfs/go-cid"

// draft builds the next snapshot. It also collects its changes in a Change, which the store
// persists.
type draft struct {
	next   *Snapshot
	change Change
}

// newDraft returns a draft that starts as a copy of cur.
func newDraft(cur *Snapshot, rev string) *draft {
	d := &draft{next: cur.fork(), change: Change{DID: cur.DID}}
	d.next.Rev = rev
	return d
}

// put adds a block. If the block already exists, put does nothing, so the block keeps the rev of
// the commit that added it.
func (d *draft) put(c cid.Cid, data []byte) {
	if d.next.has(c) {
		return
	}
	b := Block{Key: c.KeyString(), Rev: d.next.Rev, Data: data}
	d.next.blocks.ReplaceOrInsert(b)
	d.change.Put = append(d.change.Put, b)
}

// drop removes a block.
func (d *draft) drop(c cid.Cid) {
	d.next.blocks.Delete(Block{Key: c.KeyString()})
	d.change.Drop = append(d.change.Drop, c)
}

// records() applies ops to the record index and the record blocks. It deletes a block if no path
// refers to the block anymore. The argument refs contains the reference count of each record CID,
// which is the number of paths with that CID. The result contains the changes to those counts.
func (d *draft) records(ops []Op, refs map[string]int) map[string]int {
	delta := make(map[string]int, 2*len(ops))
	for _, o := range ops {
		if o.Prev.Defined() {
			delta[o.Prev.KeyString()]--
		}
		if o.Value.Defined() {
			delta[o.Value.KeyString()]++
		}
	}
	for _, o := range ops {
		if o.Prev.Defined() && refs[o.Prev.KeyString()]+delta[o.Prev.KeyString()] == 0 && d.next.has(o.Prev) {
			d.drop(o.Prev)
		}
	}
	for _, o := range ops {
		if !o.Value.Defined() {
			d.next.records.Delete(Record{Path: o.Path})
			d.change.Removed = append(d.change.Removed, o.Path)
			continue
		}
		d.put(o.Value, o.Data)
		old, _ := d.next.Record(o.Path)
		rec := Record{Path: o.Path, CID: o.Value, Takedown: old.Takedown, json: &lazyJSON{}}
		d.next.records.ReplaceOrInsert(rec)
		d.change.Records = append(d.change.Records, rec)
	}
	return delta
}
