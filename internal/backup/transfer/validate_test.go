package transfer

import (
	"context"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// trees is a Source that contains only trees.
type trees map[format.ID][]byte

func (s trees) LoadBlob(_ context.Context, _ format.BlobType, id format.ID) ([]byte, error) {
	return s[id], nil
}

// A backup has two directories that share one tree with two files. The limit must count six entries.
func TestEntryLimitCountsSharedTrees(t *testing.T) {
	t.Parallel()
	source := trees{}
	pair := func(a format.Node) *format.ID {
		b := a
		a.Name, b.Name = "a", "b"
		data, err := format.Tree{Nodes: []format.Node{a, b}}.Encode()
		require.NoError(t, err)
		source[format.Hash(data)] = data
		return new(format.Hash(data))
	}
	root := pair(format.Node{Type: format.Dir, Mode: fs.ModeDir, Subtree: pair(format.Node{Type: format.File})})
	for entries, want := range map[int64]error{6: nil, 5: ErrTooLarge} {
		v := &validator{source: source, limits: limitsFor(0)}
		v.limits.entries = entries
		require.ErrorIs(t, v.tree(t.Context(), *root, nil, "", 1), want)
	}
}
