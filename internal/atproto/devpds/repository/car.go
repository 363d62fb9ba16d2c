package repository

import (
	"bytes"
	"fmt"
	"io"

	"github.com/ipfs/go-cid"
	"github.com/ipld/go-car"
	carutil "github.com/ipld/go-car/util"
)

// carWriter writes a CAR v1 file with one root.
type carWriter struct{ w io.Writer }

// newCAR writes the header.
func newCAR(w io.Writer, root cid.Cid) (*carWriter, error) {
	if err := car.WriteHeader(&car.CarHeader{Roots: []cid.Cid{root}, Version: 1}, w); err != nil {
		return nil, fmt.Errorf("write CAR header: %w", err)
	}
	return &carWriter{w}, nil
}

// put writes a block.
func (c *carWriter) put(id cid.Cid, data []byte) error {
	if err := carutil.LdWrite(c.w, id.Bytes(), data); err != nil {
		return fmt.Errorf("write CAR block: %w", err)
	}
	return nil
}

// carFile encodes blocks as a CAR file.
func carFile(root cid.Cid, blocks []CARBlock) ([]byte, error) {
	var buf bytes.Buffer
	w, err := newCAR(&buf, root)
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		if err := w.put(b.CID, b.Data); err != nil {
			return nil, err
		}
	}
	return buf.Bytes(), nil
}

// Blocks returns a rootless CAR v1 file with the given blocks. It fails if a block is missing.
func (s *Snapshot) Blocks(ids []cid.Cid) ([]byte, error) {
	var buf bytes.Buffer
	if err := car.WriteHeader(&car.CarHeader{Roots: []cid.Cid{}, Version: 1}, &buf); err != nil {
		return nil, fmt.Errorf("write CAR header: %w", err)
	}
	for _, id := range ids {
		if !s.has(id) {
			return nil, fmt.Errorf("no block %s", id)
		}
		if err := (&carWriter{&buf}).put(id, s.bytes(id)); err != nil {
			return nil, err
		}
	}
	return buf.Bytes(), nil
}

// CARBlock is a block of a CAR file.
type CARBlock struct {
	// CID is the content hash of Data.
	CID cid.Cid
	// Data is the content of the block.
	Data []byte
}

// CAR returns the commit's blocks as a CAR v1 file.
func (c *Commit) CAR() ([]byte, error) { return carFile(c.Next.Commit, c.Blocks) }

// CommitCAR returns a CAR v1 file that contains only the commit block.
func (s *Snapshot) CommitCAR() ([]byte, error) {
	return carFile(s.Commit, []CARBlock{{s.Commit, s.bytes(s.Commit)}})
}
