package carproof

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/ipld/go-car"
	"github.com/ipld/go-car/util"
)

// NewBlocks returns an empty set of blocks.
func NewBlocks() *Blocks { return &Blocks{blocks: map[string][]byte{}} }

// ReadRootless is like Read, but reads a response of com.atproto.sync.getBlocks, whose header
// contains no root. The result has the given root.
func ReadRootless(r io.Reader, root cid.Cid) (*Blocks, error) {
	buffered := bufio.NewReader(r)
	if _, err := car.ReadHeader(buffered); err != nil {
		return nil, fmt.Errorf("%w: header: %w", ErrInvalid, err)
	}
	b := &Blocks{root: root, blocks: map[string][]byte{}}
	for {
		id, data, err := util.ReadNode(buffered)
		if errors.Is(err, io.EOF) {
			return b, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if sum, err := id.Prefix().Sum(data); err != nil || !sum.Equals(id) {
			return nil, fmt.Errorf("%w: block %s does not match its CID", ErrInvalid, id)
		}
		b.blocks[id.KeyString()] = data
	}
}

// Add copies the blocks of other into b, and returns the total size in bytes of the blocks that b
// did not have yet.
func (b *Blocks) Add(other *Blocks) (added int64) {
	for key, data := range other.blocks {
		if _, ok := b.blocks[key]; !ok {
			b.blocks[key] = data
			added += int64(len(key) + len(data))
		}
	}
	return added
}

// Subset returns the blocks with the given CIDs, and skips any that are absent.
func (b *Blocks) Subset(ids iter.Seq[cid.Cid]) *Blocks {
	subset := NewBlocks()
	for id := range ids {
		if data, ok := b.blocks[id.KeyString()]; ok {
			subset.blocks[id.KeyString()] = data
		}
	}
	return subset
}

// Has reports whether a block is present.
func (b *Blocks) Has(c cid.Cid) bool {
	_, ok := b.blocks[c.KeyString()]
	return ok
}

// Selection is the part of a tree that contains the collections that were passed to Select.
type Selection struct {
	// Records maps paths to CIDs. It is complete only if Missing is empty.
	Records map[string]cid.Cid
	// Nodes contains the nodes that were visited.
	Nodes *Blocks
	// Missing lists the nodes that are not among the blocks but may contain records of the selected
	// collections.
	Missing []cid.Cid
	// Inside is the estimated number of records in the selected collections, and Outside is the
	// estimated number in all other collections. If a missing subtree could contain records of both
	// groups, its records are counted in Outside.
	Inside, Outside int64
}

// Select walks the tree with this root, and skips the subtrees whose keys cannot belong to the collections.
func (b *Blocks) Select(root cid.Cid, collections []string) (*Selection, error) {
	s := selector{blocks: b, Selection: Selection{Records: map[string]cid.Cid{}, Nodes: NewBlocks()}}
	for _, collection := range collections {
		s.prefixes = append(s.prefixes, []byte(collection+"/"))
	}
	if err := s.walk(&root, anyHeight, nil); err != nil {
		return nil, err
	}
	return &s.Selection, nil
}

// expectedKeys returns the average number of keys in a subtree of the given height. Each level of
// the tree has four times as many keys as the level above it.
func expectedKeys(height int) int64 {
	const tallest = 15
	return 1 << (2 * (min(height, tallest) + 1))
}

type selector struct {
	Selection
	blocks   *Blocks
	prefixes [][]byte
	// last is the most recently visited key, and therefore the lower bound of the next subtree.
	last []byte
}

// walk visits a subtree whose keys are between s.last and upper. If upper is nil, there is no upper
// bound.
func (s *selector) walk(c *cid.Cid, height int, upper []byte) error {
	overlaps := func(prefix []byte) bool {
		return (upper == nil || bytes.Compare(prefix, upper) < 0) && (bytes.Compare(s.last, prefix) < 0 || bytes.HasPrefix(s.last, prefix))
	}
	within := func(prefix []byte) bool { return bytes.HasPrefix(s.last, prefix) && bytes.HasPrefix(upper, prefix) }
	switch {
	case c == nil:
		return nil
	case !slices.ContainsFunc(s.prefixes, overlaps):
		s.Outside += expectedKeys(height)
		return nil
	case !s.blocks.Has(*c):
		s.Missing = append(s.Missing, *c)
		if slices.ContainsFunc(s.prefixes, within) {
			s.Inside += expectedKeys(height)
		} else {
			s.Outside += expectedKeys(height)
		}
		return nil
	}
	n, err := s.blocks.load(*c, height)
	if err != nil {
		return err
	}
	s.Nodes.blocks[c.KeyString()] = s.blocks.blocks[c.KeyString()]
	child := n.left
	for _, e := range n.entries {
		if err := s.walk(child, n.height-1, e.key); err != nil {
			return err
		}
		// The keys must increase. If a malformed tree refers to a subtree twice, the second visit
		// fails this check at the subtree's first key. Such a tree therefore cannot prolong the
		// walk.
		if bytes.Compare(e.key, s.last) <= 0 || upper != nil && bytes.Compare(e.key, upper) >= 0 {
			return fmt.Errorf("%w: node %s: keys out of order", ErrInvalid, c)
		}
		s.last, child = e.key, e.right
		if slices.ContainsFunc(s.prefixes, func(prefix []byte) bool { return bytes.HasPrefix(e.key, prefix) }) {
			s.Records[string(e.key)] = e.value
			s.Inside++
		} else {
			s.Outside++
		}
	}
	return s.walk(child, n.height-1, upper)
}
