package repository

import (
	"bytes"
	"io"
	"sort"

	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/ipfs/go-cid"
)

// Proof returns a CAR v1 file that proves the presence or absence of a record. It contains the
// commit, the MST nodes on the path to the record's key, and the record if it exists.
func (s *Snapshot) Proof(path string) ([]byte, error) {
	out := []CARBlock{{s.Commit, s.bytes(s.Commit)}}
	key := []byte(path)
	for at := s.Data; ; {
		data := s.bytes(at)
		out = append(out, CARBlock{at, data})
		nd, err := mst.NodeDataFromCBOR(bytes.NewReader(data))
		if err != nil {
			return nil, err
		}
		below := nd.Left
		var entry []byte
		found := cid.Undef
		for i := range nd.Entries {
			e := &nd.Entries[i]
			entry = append(append([]byte(nil), entry[:e.PrefixLen]...), e.KeySuffix...)
			order := bytes.Compare(entry, key)
			if order == 0 {
				found = e.Value
			}
			if order >= 0 {
				break
			}
			below = e.Right
		}
		if found.Defined() {
			return carFile(s.Commit, append(out, CARBlock{found, s.bytes(found)}))
		}
		if below == nil {
			return carFile(s.Commit, out)
		}
		at = *below
	}
}

// Export writes the snapshot's blocks as a CAR v1 file, newest first. If a rev is given, the file
// contains only the blocks that were added after that rev.
func (s *Snapshot) Export(w io.Writer, since string) error {
	var list []Block
	s.blocks.Ascend(func(b Block) bool {
		if b.Rev > since {
			list = append(list, b)
		}
		return true
	})
	sort.SliceStable(list, func(i, j int) bool { return list[i].Rev > list[j].Rev })
	car, err := newCAR(w, s.Commit)
	if err != nil {
		return err
	}
	for _, b := range list {
		c, err := cid.Cast([]byte(b.Key))
		if err != nil {
			return err
		}
		if err := car.put(c, b.Data); err != nil {
			return err
		}
	}
	return nil
}
