// Package carproof reads repositories and proofs in CAR format
// (https://atproto.com/specs/repository). A CAR file contains a signed commit, records, and the
// nodes of a Merkle search tree (MST).
//
// The input is untrusted, so every block is verified against its CID. The tree is validated while
// it is walked. The cost of reading a malformed tree is therefore bounded by the tree's size.
package carproof

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/bluesky-social/indigo/atproto/repo"
	"github.com/ipfs/go-cid"
	"github.com/ipld/go-car"
)

var (
	// ErrInvalid means that the CAR file, the commit or the tree is malformed.
	ErrInvalid = errors.New("invalid repository data")
	// ErrMissingBlock means that the CAR file lacks a required block.
	ErrMissingBlock = errors.New("missing block")
)

// Blocks is the content of a CAR file. Every block has been verified against its CID.
type Blocks struct {
	root   cid.Cid
	blocks map[string][]byte
}

// Read reads a whole CAR file (version 1). Errors from r are wrapped in ErrInvalid.
func Read(r io.Reader) (*Blocks, error) {
	cr, err := car.NewCarReader(r)
	if err != nil {
		return nil, fmt.Errorf("%w: header: %w", ErrInvalid, err)
	}
	b := &Blocks{root: cr.Header.Roots[0], blocks: map[string][]byte{}}
	for {
		// Next compares the hash of the block with its CID.
		blk, err := cr.Next()
		if errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return b, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		b.blocks[blk.Cid().KeyString()] = blk.RawData()
	}
}

// Root returns the CAR file's first root, which is the commit.
func (b *Blocks) Root() cid.Cid { return b.root }

// Get returns the bytes of a block, or ErrMissingBlock.
func (b *Blocks) Get(c cid.Cid) ([]byte, error) {
	if data, ok := b.blocks[c.KeyString()]; ok {
		return data, nil
	}
	return nil, fmt.Errorf("%w: %s", ErrMissingBlock, c)
}

// Commit decodes the commit at the root. Its signature is not checked here.
func (b *Blocks) Commit() (*repo.Commit, error) {
	data, err := b.Get(b.root)
	if err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	var c repo.Commit
	if err := c.UnmarshalCBOR(bytes.NewReader(data)); err != nil {
		return nil, fmt.Errorf("%w: commit: %w", ErrInvalid, err)
	}
	if err := c.VerifyStructure(); err != nil {
		return nil, fmt.Errorf("%w: commit: %w", ErrInvalid, err)
	}
	return &c, nil
}
