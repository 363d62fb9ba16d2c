package carproof

import (
	"bytes"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/ipfs/go-cid"
)

// entry contains one key of a node, the CID of that key's record, and the subtree to the right of
// the key.
type entry struct {
	key   []byte
	value cid.Cid
	right *cid.Cid
}

// node is a decoded MST node. Its keys are valid, strictly increasing and all of the same height.
type node struct {
	left    *cid.Cid
	entries []entry
	height  int
}

// anyHeight is passed as the expected height of a root node. The height of a root is not known in
// advance, and is computed from its keys.
const anyHeight = -1

// load decodes the node with the CID c. The node must have the given height, unless the argument is
// anyHeight.
func (b *Blocks) load(c cid.Cid, height int) (*node, error) {
	data, err := b.Get(c)
	if err != nil {
		return nil, err
	}
	nd, err := mst.NodeDataFromCBOR(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("%w: node %s: %w", ErrInvalid, c, err)
	}
	n := &node{left: nd.Left, height: height, entries: make([]entry, 0, len(nd.Entries))}
	var prev []byte
	for _, e := range nd.Entries {
		if e.PrefixLen < 0 || e.PrefixLen > int64(len(prev)) {
			return nil, fmt.Errorf("%w: node %s: prefix length", ErrInvalid, c)
		}
		key := append(bytes.Clone(prev[:e.PrefixLen]), e.KeySuffix...)
		if !validKey(key) || bytes.Compare(key, prev) <= 0 {
			return nil, fmt.Errorf("%w: node %s: key out of order", ErrInvalid, c)
		}
		h := mst.HeightForKey(key)
		if n.height == anyHeight {
			n.height = h
		}
		if h != n.height {
			return nil, fmt.Errorf("%w: node %s: key of height %d in a node of height %d", ErrInvalid, c, h, n.height)
		}
		n.entries = append(n.entries, entry{key: key, value: e.Value, right: e.Right})
		prev = key
	}
	if err := n.check(c, height == anyHeight); err != nil {
		return nil, err
	}
	return n, nil
}

// check validates the node as a whole:
//
//   - Only the root of an empty repository can lack both keys and children.
//   - Any other root must have keys.
//   - A node at height 0 must have no children.
func (n *node) check(c cid.Cid, root bool) error {
	if len(n.entries) == 0 {
		if (root && n.left == nil) || (!root && n.left != nil && n.height > 0) {
			return nil
		}
		return fmt.Errorf("%w: node %s: empty", ErrInvalid, c)
	}
	if n.height > 0 {
		return nil
	}
	children := n.left != nil
	for _, e := range n.entries {
		children = children || e.right != nil
	}
	if children {
		return fmt.Errorf("%w: node %s: children below height 0", ErrInvalid, c)
	}
	return nil
}

// child returns the subtree that would contain key, or nil if there is none. If this node itself
// contains the key, the second result is the CID of the key's record.
func (n *node) child(key []byte) (child, found *cid.Cid) {
	child = n.left
	for i := range n.entries {
		switch cmp := bytes.Compare(n.entries[i].key, key); {
		case cmp == 0:
			return nil, &n.entries[i].value
		case cmp > 0:
			return child, nil
		}
		child = n.entries[i].right
	}
	return child, nil
}

// validKey reports whether key has the form "collection/rkey" with two non-empty parts.
func validKey(key []byte) bool {
	collection, rkey, ok := bytes.Cut(key, []byte("/"))
	return ok && mst.IsValidKey(key) && len(collection) > 0 && len(rkey) > 0 && !bytes.Contains(rkey, []byte("/"))
}
