// Package cartest makes signed repositories in CAR form for tests.
package cartest

import (
	"bytes"
	"strings"
	"testing"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/bluesky-social/indigo/atproto/repo"
	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/bluesky-social/indigo/atproto/syntax"
	"github.com/ipfs/go-cid"
	cbor "github.com/ipfs/go-ipld-cbor"
	"github.com/ipld/go-car"
	carutil "github.com/ipld/go-car/util"
	"github.com/multiformats/go-multihash"
)

// Repo is a repository at one commit.
type Repo struct {
	// DID identifies the account. It defaults to "did:plc:test".
	DID string
	// Key signs the commit. If it is nil, a new key is generated.
	Key atcrypto.PrivateKey
	// Rev is the commit's revision. It defaults to a fixed TID.
	Rev string
	// Records maps paths to values in the atproto data model.
	Records map[string]map[string]any
	// Raw maps paths to records that are already encoded.
	Raw map[string][]byte
}

// Built contains the blocks of a Repo.
type Built struct {
	// Root is the CID of the commit, and Data is the CID of the tree's root.
	Root, Data cid.Cid
	// Public verifies the commit.
	Public atcrypto.PublicKey
	// CIDs maps the path of each record to its CID.
	CIDs map[string]cid.Cid
	// Blocks lists the blocks in the order of the CAR file, starting with the commit.
	Blocks []Block
}

// Block is one block of a CAR.
type Block struct {
	CID  cid.Cid
	Data []byte
}

// Build encodes and signs the repository.
func (r Repo) Build(t testing.TB) *Built {
	t.Helper()
	if r.DID == "" {
		r.DID = "did:plc:test"
	}
	if r.Rev == "" {
		r.Rev = "3kabcdefghi22"
	}
	if r.Key == nil {
		k, err := atcrypto.GeneratePrivateKeyK256()
		must(t, err)
		r.Key = k
	}
	pub, err := r.Key.PublicKey()
	must(t, err)
	out := &Built{Public: pub, CIDs: map[string]cid.Cid{}}
	raw := map[string][]byte{}
	for path, v := range r.Records {
		b, err := atdata.MarshalCBOR(v)
		must(t, err)
		raw[path] = b
	}
	for path, b := range r.Raw {
		raw[path] = b
	}
	for path, b := range raw {
		out.CIDs[path] = Sum(t, b)
	}
	tree, err := mst.LoadTreeFromMap(out.CIDs)
	must(t, err)
	data, err := tree.RootCID() // computes the CID of every node
	must(t, err)
	out.Data = *data

	commit := repo.Commit{DID: r.DID, Version: repo.ATPROTO_REPO_VERSION, Data: *data, Rev: r.Rev}
	must(t, commit.Sign(r.Key))
	var buf bytes.Buffer
	must(t, commit.MarshalCBOR(&buf))
	out.Root = out.add(t, buf.Bytes())
	out.addNodes(t, tree.Root)
	for _, b := range raw {
		out.add(t, b)
	}
	return out
}

func (b *Built) addNodes(t testing.TB, n *mst.Node) {
	nd := n.NodeData()
	data, _, err := nd.Bytes()
	must(t, err)
	b.add(t, data)
	for _, e := range n.Entries {
		if e.Child != nil {
			b.addNodes(t, e.Child)
		}
	}
}

func (b *Built) add(t testing.TB, data []byte) cid.Cid {
	c := Sum(t, data)
	b.Blocks = append(b.Blocks, Block{CID: c, Data: data})
	return c
}

// CAR returns a CAR file with the blocks for which keep returns true. If keep is nil, it contains
// all blocks.
func (b *Built) CAR(t testing.TB, keep func(Block) bool) []byte {
	t.Helper()
	var buf bytes.Buffer
	must(t, car.WriteHeader(&car.CarHeader{Roots: []cid.Cid{b.Root}, Version: 1}, &buf))
	for _, blk := range b.Blocks {
		if keep == nil || keep(blk) {
			must(t, carutil.LdWrite(&buf, blk.CID.Bytes(), blk.Data))
		}
	}
	return buf.Bytes()
}

// Sum returns the CID of a dag-cbor block.
func Sum(t testing.TB, data []byte) cid.Cid {
	t.Helper()
	c, err := cid.NewPrefixV1(cid.DagCBOR, multihash.SHA2_256).Sum(data)
	must(t, err)
	return c
}

// Float returns a record that violates the atproto data model because it contains a float.
func Float(t testing.TB) []byte {
	t.Helper()
	b, err := cbor.DumpObject(map[string]any{"$type": "a.b.c", "x": 1.5})
	must(t, err)
	return b
}

// TID returns the nth rev of an increasing series.
func TID(n int64) string { return syntax.NewTID(1_700_000_000_000_000+n, 0).String() }

// Path joins a collection and a record key.
func Path(parts ...string) string { return strings.Join(parts, "/") }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
