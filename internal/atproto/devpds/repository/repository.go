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

// Repository is one account's repository. Readers call Current and need no lock. A writer must
// acquire the lock before it calls Commit or Takedown, and hold the lock until it has called Accept
// or Discard.
type Repository struct {
	did     string
	key     *atcrypto.PrivateKeyK256
	clockID uint
	cur     atomic.Pointer[Snapshot]

	mu sync.Mutex // guards the fields below
	// tree is the complete MST of the current snapshot. It is nil at startup and after a failed
	// write. In that case, load() rebuilds it from the snapshot's blocks.
	tree *mst.Tree
	// refs counts the paths that refer to each record CID. Its keys are the CIDs' KeyStrings.
	refs map[string]int
}

// New returns a repository whose current state is s. The repository signs its commits with the
// given key, and includes clockID in their revs.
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

// Current returns the latest accepted snapshot.
func (r *Repository) Current() *Snapshot { return r.cur.Load() }

// Lock acquires the write lock.
func (r *Repository) Lock() { r.mu.Lock() }

// Unlock releases the write lock.
func (r *Repository) Unlock() { r.mu.Unlock() }

// Accept makes a commit's snapshot the current one.
func (r *Repository) Accept(c *Commit) {
	for k, n := range c.refs {
		r.refs[k] += n
		if r.refs[k] == 0 {
			delete(r.refs, k)
		}
	}
	r.cur.Store(c.Next)
}

// Discard abandons a commit that was not accepted.
func (r *Repository) Discard() { r.tree = nil } // the commit modified the tree, so it must be reloaded

// load builds r.tree and r.refs if necessary. The caller must hold r.mu.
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
	// Value is the record's CID after the commit, and Prev is its CID before the commit. Each is
	// undefined if the record does not exist at that point.
	Value, Prev cid.Cid
	// Data contains the encoded record whose CID is Value.
	Data []byte
}

// Action returns the operation's name in the firehose: create, update or delete.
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
