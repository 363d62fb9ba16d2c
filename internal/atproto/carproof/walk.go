package carproof

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/ipfs/go-cid"
)

// Lookup searches the tree with the given root, and returns the CID of the record at path. It
// returns nil if the tree proves that the record is absent. It returns ErrMissingBlock if the CAR
// file proves neither presence nor absence.
func (b *Blocks) Lookup(root cid.Cid, path string) (*cid.Cid, error) {
	key := []byte(path)
	if !validKey(key) {
		return nil, fmt.Errorf("%w: %q is not a valid key", ErrInvalid, path)
	}
	want := mst.HeightForKey(key)
	for c, height := root, anyHeight; ; {
		n, err := b.load(c, height)
		if err != nil {
			return nil, fmt.Errorf("proof of %s: %w", path, err)
		}
		child, found := n.child(key)
		// The hash of a key determines the height of the node that contains the key, so the search
		// ends at that height.
		if found != nil || child == nil || n.height <= want {
			return found, nil
		}
		c, height = *child, n.height-1
	}
}

// Walk calls f for every record of the tree, ordered by path. It returns ErrMissingBlock at the
// first node that is not in the CAR file.
//
// Three rules prevent a malformed tree from causing a long walk. Heights must decrease, keys must
// increase, and a node without keys has at most one child.
func (b *Blocks) Walk(root cid.Cid, f func(path string, record cid.Cid) error) error {
	w := walker{blocks: b, visit: f}
	return w.walk(root, anyHeight)
}

// CheckPartial validates the nodes of a tree, and skips the nodes that are missing. It is intended
// for commit events, which contain only the nodes that changed.
func (b *Blocks) CheckPartial(root cid.Cid) error {
	w := walker{blocks: b, partial: true, visit: func(string, cid.Cid) error { return nil }}
	return w.walk(root, anyHeight)
}

type walker struct {
	blocks *Blocks
	visit  func(string, cid.Cid) error
	// If partial is true, the walk skips missing nodes.
	partial bool
	last    []byte
}

func (w *walker) walk(c cid.Cid, height int) error {
	n, err := w.blocks.load(c, height)
	if w.partial && errors.Is(err, ErrMissingBlock) {
		return nil
	}
	if err != nil {
		return err
	}
	if n.left != nil {
		if err := w.walk(*n.left, n.height-1); err != nil {
			return err
		}
	}
	for _, e := range n.entries {
		// Keys must increase across the whole tree. If a subtree is referenced twice, this check
		// therefore fails on the second visit.
		if bytes.Compare(e.key, w.last) <= 0 {
			return fmt.Errorf("%w: node %s: keys out of order", ErrInvalid, c)
		}
		w.last = e.key
		if err := w.visit(string(e.key), e.value); err != nil {
			return err
		}
		if e.right != nil {
			if err := w.walk(*e.right, n.height-1); err != nil {
				return err
			}
		}
	}
	return nil
}
