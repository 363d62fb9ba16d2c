package repository

import (
	"context"
	"strings"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"k8s.io/utils/third_party/forked/golang/btree"
)

// btreeDegree of the snapshots' trees.
const btreeDegree = 32

// Block is a block of a repository with the rev of the commit that brought it.
type Block struct {
	// Key is the CID's KeyString.
	Key string
	// Rev of the commit.
	Rev string
	// Data is what the CID is of.
	Data []byte
}

// Record is one record of the index.
type Record struct {
	// Path is "collection/rkey".
	Path string
	// CID of its block.
	CID cid.Cid
	// Takedown hides the record from readers, not from writers.
	Takedown bool
	// json is its value as JSON, filled in when first asked for.
	json *lazyJSON
}

// Snapshot is one state of a repository. It is never changed once published, so
// readers need no lock; the trees of the next one share its nodes.
type Snapshot struct {
	// DID of the repository.
	DID string
	// Commit is the CID of the commit block, Data that of the MST root; undefined: there
	// is no commit yet.
	Commit, Data cid.Cid
	// Rev of the commit, a TID.
	Rev string
	// records by path.
	records *btree.BTree[Record]
	// blocks by CID: the commit, the MST nodes and the records, nothing else.
	// Membership tells whether a node belongs to the current tree.
	blocks *btree.BTree[Block]
}

// NewSnapshot is a repository without commit.
func NewSnapshot(did string) *Snapshot {
	return &Snapshot{
		DID:     did,
		records: btree.New(btreeDegree, func(a, b Record) bool { return a.Path < b.Path }),
		blocks:  btree.New(btreeDegree, func(a, b Block) bool { return a.Key < b.Key }),
	}
}

// AddBlock and AddRecord are for whoever loads a snapshot, before it is used.
func (s *Snapshot) AddBlock(b Block) { s.blocks.ReplaceOrInsert(b) }

// AddRecord is like AddBlock.
func (s *Snapshot) AddRecord(path string, id cid.Cid, takedown bool) {
	s.records.ReplaceOrInsert(Record{Path: path, CID: id, Takedown: takedown, json: &lazyJSON{}})
}

// fork is a copy to write to. Only the writer calls it.
func (s *Snapshot) fork() *Snapshot {
	next := *s
	next.records, next.blocks = s.records.Clone(), s.blocks.Clone()
	return &next
}

// Record at a path, also one that was taken down.
func (s *Snapshot) Record(path string) (Record, bool) {
	return s.records.Get(Record{Path: path})
}

// Visible is a record that readers see.
func (s *Snapshot) Visible(path string) (Record, bool) {
	r, ok := s.Record(path)
	return r, ok && !r.Takedown
}

// bytes of a block, nil if it isn't there.
func (s *Snapshot) bytes(c cid.Cid) []byte {
	b, _ := s.blocks.Get(Block{Key: c.KeyString()})
	return b.Data
}

// has tells whether the block is there.
func (s *Snapshot) has(c cid.Cid) bool { return s.blocks.Has(Block{Key: c.KeyString()}) }

// Get implements mst.MSTBlockSource.
func (s *Snapshot) Get(_ context.Context, c cid.Cid) (blocks.Block, error) {
	b := s.bytes(c)
	if b == nil {
		return nil, ipld.ErrNotFound{Cid: c}
	}
	return blocks.NewBlockWithCid(b, c)
}

// List calls f for the records of a collection that readers see, in rkey order
// (bytewise), until it returns false. It begins after cursor unless that is "".
func (s *Snapshot) List(collection, cursor string, ascending bool, f func(Record) bool) {
	prefix := collection + "/"
	visit := func(r Record) bool {
		if !strings.HasPrefix(r.Path, prefix) {
			return false
		}
		if r.Takedown || (cursor != "" && r.Path == prefix+cursor) {
			return true
		}
		return f(r)
	}
	switch {
	case ascending:
		s.records.AscendGreaterOrEqual(Record{Path: prefix + cursor}, visit)
	case cursor != "":
		s.records.DescendLessOrEqual(Record{Path: prefix + cursor}, visit)
	default: // '0' follows '/'
		s.records.DescendLessOrEqual(Record{Path: collection + "0"}, func(r Record) bool {
			if r.Path == collection+"0" {
				return true
			}
			return visit(r)
		})
	}
}

// Collections that have records, ascending.
func (s *Snapshot) Collections() []string {
	var names []string
	s.records.Ascend(func(r Record) bool {
		name, _, _ := strings.Cut(r.Path, "/")
		if len(names) == 0 || names[len(names)-1] != name {
			names = append(names, name)
		}
		return true
	})
	return names
}
