package repository

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/bluesky-social/indigo/atproto/repo"
	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/ipfs/go-cid"
)

// Repository is one account's repository. Readers ask for Current and go on without
// locks; a writer holds Lock from Commit, or Takedown, until Accept or Discard.
type Repository struct {
	did     string
	key     *atcrypto.PrivateKeyK256
	clockID uint
	cur     atomic.Pointer[Snapshot]

	mu sync.Mutex // guards what follows
	// tree is the MST of cur, whole in memory; nil: to be read from cur's blocks
	// (at the start, and after a write that failed half-way).
	tree *mst.Tree
	// refs counts the paths of each record CID, by KeyString.
	refs map[string]int
}

// New continues from a snapshot. key signs the commits; clockID goes into their revs.
func New(key *atcrypto.PrivateKeyK256, s *Snapshot, clockID uint) (*Repository, error) {
	r := &Repository{did: s.DID, key: key, clockID: clockID}
	if s.Commit.Defined() {
		var c repo.Commit
		if err := c.UnmarshalCBOR(bytes.NewReader(s.bytes(s.Commit))); err != nil {
			return nil, fmt.Errorf("commit of %s: %w", s.DID, err)
		}
		s.Data = c.Data
	}
	r.cur.Store(s)
	return r, nil
}

// Current is the newest state that was accepted.
func (r *Repository) Current() *Snapshot { return r.cur.Load() }

// Lock makes the caller the one that writes.
func (r *Repository) Lock() { r.mu.Lock() }

// Unlock lets the next one write.
func (r *Repository) Unlock() { r.mu.Unlock() }

// Accept makes the state after a commit the current one.
func (r *Repository) Accept(c *Commit) {
	for k, n := range c.refs {
		r.refs[k] += n
		if r.refs[k] == 0 {
			delete(r.refs, k)
		}
	}
	r.cur.Store(c.Next)
}

// Discard forgets a commit that isn't accepted.
func (r *Repository) Discard() { r.tree = nil } // it has changed: read it again

// load makes tree and refs ready; mu is held.
func (r *Repository) load(ctx context.Context) error {
	if r.tree != nil {
		return nil
	}
	s := r.cur.Load()
	r.refs = map[string]int{}
	s.records.Ascend(func(rec Record) bool {
		r.refs[rec.CID.KeyString()]++
		return true
	})
	if !s.Data.Defined() {
		tree := mst.NewEmptyTree()
		r.tree = &tree
		return nil
	}
	tree, err := mst.LoadTreeFromStore(ctx, s, s.Data)
	if err != nil {
		return fmt.Errorf("load MST of %s: %w", r.did, err)
	}
	if tree.IsPartial() {
		return fmt.Errorf("load MST of %s: nodes are missing", r.did)
	}
	r.tree = tree
	return nil
}

// Op is the net effect of a commit on one path.
type Op struct {
	// Path is "collection/rkey".
	Path string
	// Value is the record after, Prev before; undefined: none.
	Value, Prev cid.Cid
	// Data are the bytes of Value.
	Data []byte
}

// Action as the firehose names it.
func (o Op) Action() string {
	switch {
	case !o.Value.Defined():
		return "delete"
	case !o.Prev.Defined():
		return "create"
	default:
		return "update"
	}
}
