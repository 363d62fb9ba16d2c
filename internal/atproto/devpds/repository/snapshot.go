package repository

import (
	"context"
	"strings"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"k8s.io/utils/third_party/forked/golang/btree"
)

// btreeDegree is the degree of a snapshot's B-trees.
const btreeDegree = 32

// Block is one block of a repository.
type Block struct {
	// Key is the CID's KeyString.
	Key string
	// Rev is the rev of the commit that added the block.
	Rev string
	// Data is the content of the block.
	Data []byte
}

// Record is one record of the index.
type Record struct {
	// Path is "collection/rkey".
	Path string
	// CID identifies the record's block.
	CID cid.Cid
	// Takedown hides the record from readers, not from writers.
	Takedown bool
	// json caches the record's JSON form.
	json *lazyJSON
}

// Snapshot is one state of a repository. It is immutable once it is published, so readers require
// no lock. Successive snapshots share the unchanged nodes of their B-trees.
type Snapshot struct {
	// DID identifies the repository.
	DID string
	// Commit is the CID of the commit block, and Data is the CID of the MST root. Both are
	// undefined before the first commit.
	Commit, Data cid.Cid
	// Rev is the commit's revision, a TID.
	Rev string
	// records is ordered by path.
	records *btree.BTree[Record]
	// blocks is ordered by CID. It contains the current commit, the current MST nodes and the
	// current records, and nothing else. Every MST node in this field therefore belongs to the
	// current tree.
	blocks *btree.BTree[Block]
}

// NewSnapshot returns an empty snapshot without a commit.
func NewSnapshot(did string) *Snapshot {
	return &Snapshot{
		DID:     did,
		records: btree.New(btreeDegree, func(a, b Record) bool { return a.Path < b.Path }),
		blocks:  btree.New(btreeDegree, func(a, b Block) bool { return a.Key < b.Key }),
	}
}

// AddBlock adds a block to a snapshot. Call it only while the snapshot is being loaded and has no
// readers.
func (s *Snapshot) AddBlock(b Block) { s.blocks.ReplaceOrInsert(b) }

// AddRecord adds a record to a snapshot. Call it only while the snapshot is being loaded and has no
// readers.
func (s *Snapshot) AddRecord(path string, id cid.Cid, takedown bool) {
	s.records.ReplaceOrInsert(Record{Path: path, CID: id, Takedown: takedown, json: &lazyJSON{}})
}

// fork returns a copy that can be modified. The caller must hold the write lock.
func (s *Snapshot) fork() *Snapshot {
	next := *s
	next.records, next.blocks = s.records.Clone(), s.blocks.Clone()
	return &next
}

// Record returns the record at a path, even if it was taken down.
func (s *Snapshot) Record(path string) (Record, bool) {
	return s.records.Get(Record{Path: path})
}

// Visible returns the record at a path, unless it was taken down.
func (s *Snapshot) Visible(path string) (Record, bool) {
	r, ok := s.Record(path)
	return r, ok && !r.Takedown
}

// bytes returns the content of a block, or nil if the block does not exist.
func (s *Snapshot) bytes(c cid.Cid) []byte {
	b, _ := s.blocks.Get(Block{Key: c.KeyString()})
	return b.Data
}

// has reports whether the snapshot contains a block.
func (s *Snapshot) has(c cid.Cid) bool { return s.blocks.Has(Block{Key: c.KeyString()}) }

// Get implements mst.MSTBlockSource.
func (s *Snapshot) Get(_ context.Context, c cid.Cid) (blocks.Block, error) {
	b := s.bytes(c)
	if b == nil {
		return nil, ipld.ErrNotFound{Cid: c}
	}
	return blocks.NewBlockWithCid(b, c)
}

// List calls f for each visible record of a collection in bytewise rkey order, until f returns
// false. If cursor is not empty, List starts after that rkey.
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

// Collections returns the sorted names of the collections that contain records.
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
