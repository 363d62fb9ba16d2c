package format

import (
	"fmt"
	"io/fs"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestZeroChunkID(t *testing.T) {
	require.Equal(t, Hash(make([]byte, ZeroChunkSize)), ZeroChunkID)
}

func sampleTree() Tree {
	return Tree{Nodes: []Node{
		{Name: "a \"\\\n\xff", Type: File, Mode: fs.ModeSetuid | 0o755, Size: 3, Content: []ID{{1}, {2}}, User: "postgres", UID: 105},
		{Name: "b", Type: Dir, Subtree: &ID{3}, ExtendedAttributes: []ExtendedAttribute{{"user.a", []byte{0}}, {"user.b", []byte{}}}},
		{Name: "c", Type: Symlink, LinkTarget: "../\xfe", ModTime: time.Date(2025, 1, 2, 3, 4, 5, 6, time.UTC)},
	}}
}

func TestTreeSurvivesEncoding(t *testing.T) {
	data, err := sampleTree().Encode()
	require.NoError(t, err)
	tree, err := DecodeTree(data)
	require.NoError(t, err)
	require.Equal(t, sampleTree(), tree)
	require.Equal(t, &tree.Nodes[1], tree.Find("b"))
	require.Nil(t, tree.Find("bb"))
}

// A guest verifies a restore by its root hash, so the encoding of a tree must never change.
func TestEncodingIsCanonical(t *testing.T) {
	data, err := Tree{Nodes: []Node{
		{Name: "b", Type: File, ModTime: time.Date(2025, 1, 1, 1, 0, 0, 0, time.FixedZone("", 3600))},
		{Name: "a", Type: FIFO, ModTime: time.Date(20000, 1, 1, 0, 0, 0, 0, time.UTC), ExtendedAttributes: []ExtendedAttribute{{Name: "y"}, {Name: "x"}}},
	}}.Encode()
	require.NoError(t, err)
	const rest = `"atime":"0001-01-01T00:00:00Z","ctime":"0001-01-01T00:00:00Z","uid":0,"gid":0,`
	//nolint:testifylint // The bytes must be equal, not only the JSON values.
	require.Equal(t, `{"nodes":[{"name":"a","type":"fifo","mtime":"9999-12-31T23:59:59Z",`+rest+
		`"extended_attributes":[{"name":"x","value":""},{"name":"y","value":""}],"content":null},`+
		`{"name":"b","type":"file","mtime":"2025-01-01T00:00:00Z",`+rest+`"content":[]}]}`+"\n", string(data))
}

var invalidNodes = []string{
	`{"name":"..","type":"file"}`,
	`{"name":"\\x2e","type":"file"}`,
	`{"name":"a\\x2fb","type":"file"}`,
	`{"name":"a\\x00","type":"file"}`,
	`{"name":"a\\","type":"file"}`,
	`{"name":"a","type":"file"},{"name":"\\x61","type":"file"}`,
	`{"name":"b","type":"file"},{"name":"a","type":"file"}`,
	`{"name":"a"}`,
	`{"name":"a","type":"dir"}`,
	`{"name":"a","type":"file","content":["00"]}`,
	`{"name":"a","type":"file","content":[null]}`,
	`{"name":"a","type":"symlink","content":["` + ZeroChunkID.String() + `"]}`,
	`{"name":"a","type":"file","extended_attributes":[{}]}`,
	`null`,
}

func TestDecodeTreeRefusesInvalidEntries(t *testing.T) {
	for _, nodes := range invalidNodes {
		_, err := DecodeTree(fmt.Appendf(nil, `{"nodes":[%s]}`, nodes))
		require.ErrorIs(t, err, ErrInvalid, nodes)
	}
}

func TestDecodeTreeBoundsMemory(t *testing.T) {
	const file = `{"nodes":[{"name":"a","type":"file",`
	for _, tc := range [][3]string{
		{`{"nodes":[`, `{}`, `]}`},
		{file + `"content":[`, `0`, `]}]}`},
		{file + `"content":[`, `null`, `]}]}`},
		{file + `"extended_attributes":[`, `{}`, `]}]}`},
	} {
		data := []byte(tc[0] + strings.Repeat(tc[1]+",", 200000) + tc[1] + tc[2])
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := DecodeTree(data)
		runtime.ReadMemStats(&after)
		require.ErrorIs(t, err, ErrInvalid)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(10*len(data)), "bytes allocated for %s", tc)
	}
}

func FuzzDecodeTree(f *testing.F) {
	data, err := sampleTree().Encode()
	require.NoError(f, err)
	f.Add(data)
	for _, nodes := range invalidNodes {
		f.Add(fmt.Appendf(nil, `{"nodes":[%s]}`, nodes))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		tree, err := DecodeTree(data)
		if err != nil {
			require.ErrorIs(t, err, ErrInvalid)
			return
		}
		canonical, err := tree.Encode()
		require.NoError(t, err)
		tree, err = DecodeTree(canonical)
		require.NoError(t, err)
		again, err := tree.Encode()
		require.NoError(t, err)
		require.Equal(t, string(canonical), string(again))
	})
}

// A tree consists of nodes that are shorter than Encode would write them. Their number must be limited.
func TestDecodeTreeBoundsNodes(t *testing.T) {
	shortest, err := Tree{Nodes: []Node{{Name: "a", Type: "a"}}}.Encode()
	require.NoError(t, err)
	require.Greater(t, len(shortest)-len("{\"nodes\":[]}\n"), MaxTreeSize/maxNodes)

	full := make(nodeList, maxNodes)
	require.ErrorIs(t, full.appendAll([]byte(`[{"name":"a","type":"a"}]`)), errTreeSize)
}
