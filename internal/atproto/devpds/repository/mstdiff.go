package repository

import (
	"bytes"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/ipfs/go-cid"
)

// dirtyNodes returns the nodes that changed since the last call of RootCID, and the nodes that are
// required to prove those changes. Call dirtyNodes before RootCID, because RootCID clears the dirty
// flags. A clean node has no dirty descendants.
func dirtyNodes(n *mst.Node, into []*mst.Node) []*mst.Node {
	if n == nil || !n.Dirty {
		return into
	}
	into = append(into, n)
	for i := range n.Entries {
		into = dirtyNodes(n.Entries[i].Child, into)
	}
	return into
}

// children returns the CIDs of the children of an encoded MST node.
func children(data []byte) ([]cid.Cid, error) {
	nd, err := mst.NodeDataFromCBOR(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("decode MST node: %w", err)
	}
	var out []cid.Cid
	if nd.Left != nil {
		out = append(out, *nd.Left)
	}
	for i := range nd.Entries {
		if nd.Entries[i].Right != nil {
			out = append(out, *nd.Entries[i].Right)
		}
	}
	return out, nil
}

// treeDiff compares two trees. The result "added" lists the nodes that exist only in the new tree,
// and "removed" lists those that exist only in the old tree. The argument root is the new tree's
// root. The map argument contains the candidates for added nodes.
//
// treeDiff walks down the new tree and stops at each node that the old tree also has. Such a node
// is the root of a shared subtree. It then walks down the old tree and stops at the same nodes.
// This is sufficient because a node occurs at most once in a tree.
func treeDiff(old *Snapshot, root cid.Cid, fresh map[string][]byte) (added, removed []cid.Cid, err error) {
	shared := map[string]bool{}
	var walkNew func(c cid.Cid) error
	walkNew = func(c cid.Cid) error {
		if old.has(c) {
			shared[c.KeyString()] = true
			return nil
		}
		data, ok := fresh[c.KeyString()]
		if !ok {
			return fmt.Errorf("MST node %s was not written", c)
		}
		added = append(added, c)
		kids, err := children(data)
		if err != nil {
			return err
		}
		for _, k := range kids {
			if err := walkNew(k); err != nil {
				return err
			}
		}
		return nil
	}
	if err := walkNew(root); err != nil {
		return nil, nil, err
	}
	var walkOld func(c cid.Cid) error
	walkOld = func(c cid.Cid) error {
		if shared[c.KeyString()] {
			return nil
		}
		removed = append(removed, c)
		kids, err := children(old.bytes(c))
		if err != nil {
			return err
		}
		for _, k := range kids {
			if err := walkOld(k); err != nil {
				return err
			}
		}
		return nil
	}
	if old.Data.Defined() {
		if err := walkOld(old.Data); err != nil {
			return nil, nil, err
		}
	}
	return added, removed, nil
}
