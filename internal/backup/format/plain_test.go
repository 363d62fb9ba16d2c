package format

import (
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// plainTree returns an encoded tree that uses every field that decodePlain knows.
func plainTree(t testing.TB) []byte {
	at := time.Unix(1_700_000_000, 123)
	data, err := Tree{Nodes: []Node{
		{Name: "dir", Type: Dir, Mode: fs.ModeDir | 0o755, Subtree: &ZeroChunkID},
		{Name: "empty", Type: File},
		{
			Name: "füll", Type: File, Mode: 0o644, ModTime: at, AccessTime: at.Add(1), ChangeTime: at.Add(2), UID: 1<<32 - 1, GID: 10,
			User: "u", Group: "g", Inode: 1<<64 - 1, DeviceID: 3, Size: 4, Links: 2, Content: []ID{ZeroChunkID, Hash(nil)},
		},
		{Name: "link", Type: Symlink, LinkTarget: "../a"},
	}}.Encode()
	require.NoError(t, err)
	return data
}

// requireSameTree fails if decodePlain accepts the data and decodeJSON has another result.
func requireSameTree(t *testing.T, data []byte) (accepted bool) {
	got, accepted := decodePlain(data)
	if accepted {
		want, err := decodeJSON(data)
		require.NoError(t, err, "%q", data)
		require.Equal(t, want, got, "%q", data)
	}
	return accepted
}

// The test truncates a plain tree, and deletes, replaces or inserts a byte, at each position. The shortcut
// must accept the original, and must agree with encoding/json on each variant that it accepts.
func TestDecodePlainAgreesWithJSON(t *testing.T) {
	t.Parallel()
	data := plainTree(t)
	require.True(t, requireSameTree(t, data), "decodePlain accepts the output of Encode")
	for i := range data {
		requireSameTree(t, data[:i])
		requireSameTree(t, slices.Concat(data[:i], data[i+1:]))
		for _, c := range []byte("\"\\,:[]{}09-+_./z \n\x00\x7f\xff") {
			requireSameTree(t, slices.Concat(data[:i], []byte{c}, data[i:]))
			requireSameTree(t, slices.Concat(data[:i], []byte{c}, data[i+1:]))
		}
	}
}

func FuzzDecodePlain(f *testing.F) {
	f.Add(plainTree(f))
	f.Add([]byte("{\"nodes\":[]}\n"))
	f.Fuzz(func(t *testing.T, data []byte) { requireSameTree(t, data) })
}

func BenchmarkDecodeTree(b *testing.B) {
	var tree Tree
	for i := range 500 {
		tree.Nodes = append(tree.Nodes, Node{Name: fmt.Sprint(i), Type: File, Mode: 0o644, User: "root", Group: "root", Size: 1, Content: []ID{ZeroChunkID}})
	}
	data, err := tree.Encode()
	require.NoError(b, err)
	for name, decode := range map[string]func([]byte) (Tree, error){"plain": DecodeTree, "json": decodeJSON} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, err := decode(data)
				require.NoError(b, err)
			}
		})
	}
}
