package repository

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/bluesky-social/indigo/atproto/repo"
	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/ipfs/go-cid"
)

// Commit is a prepared change to a repository. It is not visible until it is passed to Accept.
type Commit struct {
	// Prev and Next are the snapshots before and after the commit.
	Prev, Next *Snapshot
	// Change describes the commit for the persistent store.
	Change Change
	// Ops are the changes to records.
	Ops []Op
	// Blocks contains the blocks that prove the change: the commit block, the MST nodes on the
	// paths to the changed records, and the new records.
	Blocks []CARBlock
	// refs contains the change in the reference count of each record CID.
	refs map[string]int
}

// Change describes what the persistent store must write for a commit or a takedown.
type Change struct {
	// DID identifies the repository.
	DID string
	// Commit and Rev identify the new head. If Commit is undefined, the head does not change.
	Commit cid.Cid
	Rev    string
	// Put and Drop are the blocks to write and to delete.
	Put  []Block
	Drop []cid.Cid
	// Records are the records to write, and Removed are the paths to delete.
	Records []Record
	Removed []string
}

// Commit applies ops to the tree and signs the result. It creates a commit even if ops is empty. If
// it succeeds, the caller must call Accept or Discard.
func (r *Repository) Commit(ctx context.Context, now time.Time, ops []Op) (*Commit, error) {
	if err := r.load(ctx); err != nil {
		return nil, err
	}
	c, err := r.build(now, ops)
	if err != nil {
		r.Discard()
		return nil, err
	}
	return c, nil
}

func (r *Repository) build(now time.Time, ops []Op) (*Commit, error) {
	cur := r.cur.Load()
	if err := r.apply(ops); err != nil {
		return nil, err
	}
	dirty := dirtyNodes(r.tree.Root, nil)
	root, err := r.tree.RootCID()
	if err != nil {
		return nil, fmt.Errorf("encode MST: %w", err)
	}
	fresh := make(map[string][]byte, len(dirty))
	proof := make([]CARBlock, 0, len(dirty)+len(ops)+1)
	for _, n := range dirty {
		nd := n.NodeData()
		data, c, err := nd.Bytes()
		if err != nil {
			return nil, fmt.Errorf("encode MST node: %w", err)
		}
		fresh[c.KeyString()] = data
		proof = append(proof, CARBlock{*c, data})
	}
	if len(dirty) == 0 { // an empty commit still proves its tree's root
		proof = append(proof, CARBlock{*root, cur.bytes(*root)})
	}
	added, removed, err := treeDiff(cur, *root, fresh)
	if err != nil {
		return nil, err
	}

	d := newDraft(cur, NextTID(now, r.clockID, cur.Rev))
	for _, c := range removed {
		d.drop(c)
	}
	for _, c := range added {
		d.put(c, fresh[c.KeyString()])
	}
	refs := d.records(ops, r.refs)
	commit, data, err := r.sign(*root, d.next.Rev)
	if err != nil {
		return nil, err
	}
	if cur.Commit.Defined() {
		d.drop(cur.Commit)
	}
	d.put(commit, data)
	d.next.Commit, d.next.Data = commit, *root
	d.change.Commit, d.change.Rev = commit, d.next.Rev

	blocks := append([]CARBlock{{commit, data}}, proof...)
	for _, o := range ops {
		if o.Value.Defined() {
			blocks = append(blocks, CARBlock{o.Value, o.Data})
		}
	}
	return &Commit{Prev: cur, Next: d.next, Change: d.change, Ops: ops, Blocks: blocks, refs: refs}, nil
}

// apply applies ops to the tree.
func (r *Repository) apply(ops []Op) error {
	for _, o := range ops {
		var value *cid.Cid
		if o.Value.Defined() {
			value = &o.Value
		}
		if _, err := repo.ApplyOp(r.tree, o.Path, value); err != nil {
			return fmt.Errorf("change MST: %w", err)
		}
		// When the last key is deleted, indigo's empty tree keeps the height of that key. Inserting
		// another key could then create a root without keys, and such a tree is not canonical.
		if r.tree.IsEmpty() {
			*r.tree = mst.NewEmptyTree()
		}
	}
	return nil
}

// sign signs a commit block, and returns its CID and its bytes.
func (r *Repository) sign(root cid.Cid, rev string) (cid.Cid, []byte, error) {
	c := repo.Commit{DID: r.did, Version: repo.ATPROTO_REPO_VERSION, Data: root, Rev: rev}
	if err := c.Sign(r.key); err != nil {
		return cid.Undef, nil, fmt.Errorf("sign commit: %w", err)
	}
	var buf bytes.Buffer
	if err := c.MarshalCBOR(&buf); err != nil {
		return cid.Undef, nil, fmt.Errorf("encode commit: %w", err)
	}
	id, err := hashBlock(buf.Bytes())
	return id, buf.Bytes(), err
}

// Takedown prepares a change that hides a record from readers or makes the record visible again.
// The change has no signed commit. Takedown returns nil if the record does not exist or is already
// in the requested state.
func (r *Repository) Takedown(path string, down bool) *Commit {
	cur := r.cur.Load()
	rec, ok := cur.Record(path)
	if !ok || rec.Takedown == down {
		return nil
	}
	rec.Takedown = down
	next := cur.fork()
	next.records.ReplaceOrInsert(rec)
	return &Commit{Prev: cur, Next: next, Change: Change{DID: r.did, Records: []Record{rec}}}
}
