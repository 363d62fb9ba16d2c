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

// Commit is a change of a repository that was made and isn't accepted yet.
type Commit struct {
	// Prev and Next are the states before and after.
	Prev, Next *Snapshot
	// Change is the same for what is durable.
	Change Change
	// Ops are what it does to records.
	Ops []Op
	// Blocks show what it does: the commit, the nodes on the way to its records, and these.
	Blocks []CARBlock
	// refs is by how much the number of paths of each record CID changes.
	refs map[string]int
}

// Change is what a commit, or a takedown, does to what is durable of a repository.
type Change struct {
	// DID of the repository.
	DID string
	// Commit and Rev are the new root; undefined: the one before.
	Commit cid.Cid
	Rev    string
	// Put and Drop are blocks.
	Put  []Block
	Drop []cid.Cid
	// Records to write, and paths to remove.
	Records []Record
	Removed []string
}

// Commit applies ops to the tree and signs what comes of it; none make a commit all the same. It
// is for the caller to Accept or to Discard. After an error there is nothing to discard.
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

// apply ops to the tree.
func (r *Repository) apply(ops []Op) error {
	for _, o := range ops {
		var value *cid.Cid
		if o.Value.Defined() {
			value = &o.Value
		}
		if _, err := repo.ApplyOp(r.tree, o.Path, value); err != nil {
			return fmt.Errorf("change MST: %w", err)
		}
		// indigo leaves an emptied tree with the height of its last key, and what is
		// put into it then lies below a root without keys: no canonical tree.
		if r.tree.IsEmpty() {
			*r.tree = mst.NewEmptyTree()
		}
	}
	return nil
}

// sign makes the commit object.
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

// Takedown hides a record from readers, or shows it again. There is no commit of it, and nil
// where it is so already or there is no record.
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
