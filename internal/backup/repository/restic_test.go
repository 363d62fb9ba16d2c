package repository

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
)

func TestResticRestoresUnusualFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	content := files{"empty": "", "text": strings.Repeat("compressible ", 50000), "quote\" \\ <&>\n": "a", "ü\xff": "b", "\x01": "c"}
	s := f.backup(content)
	require.Less(t, f.size(), int64(5000))
	requireResticRestores(t, f.restic(), s, content)

	w, err := f.open().Begin(t.Context(), 0)
	require.NoError(t, err)
	_, err = w.SaveBlob(t.Context(), format.DataBlob, make([]byte, format.ZeroChunkSize))
	require.NoError(t, err)
	uid, gid := uint32(os.Getuid()), uint32(os.Getgid())
	s.Tree, err = saveTree(t.Context(), w, format.Tree{Nodes: []format.Node{
		{Name: "hole", Type: format.File, Mode: fs.ModeSetuid | 0o750, ModTime: start, UID: uid, GID: gid, Size: format.ZeroChunkSize, Content: []format.ID{format.ZeroChunkID}},
		{Name: "link", Type: format.Symlink, Mode: fs.ModeSymlink | 0o777, ModTime: start, UID: uid, GID: gid, LinkTarget: "hole"},
	}})
	require.NoError(t, err)
	s, err = w.Commit(t.Context(), s)
	require.NoError(t, err)
	require.NoError(t, w.Close(t.Context()))
	f.restic().Check(t)
	info, err := os.Stat(filepath.Join(f.restic().Restore(t, s.ID.String()), "link"))
	require.NoError(t, err)
	require.Equal(t, fs.ModeSetuid|0o750, info.Mode())
	require.EqualValues(t, format.ZeroChunkSize, info.Size())
	require.Equal(t, start, info.ModTime().UTC())
}

// Restic adds a snapshot to a repository, and both programs prune it. Restic's snapshot must be readable and kept, and must
// not become the newest.
func TestRepositoryIsSharedWithRestic(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	own, kept := f.history()
	testneed.Programs(t, "restic")
	restic := f.restic()
	r, err := Open(t.Context(), storage.NewDirectory(restic.Location), []string{password}, f.options())
	require.NoError(t, err)

	w, err := r.Begin(t.Context(), 0)
	require.NoError(t, err)
	_, err = restic.Try(t.Context(), "prune")
	require.ErrorContains(t, err, "already locked")
	require.NoError(t, w.Close(t.Context()))

	dir, content := t.TempDir(), files{"large": noise(9, 2<<20), "odd \"\xff": "text"}
	for name, data := range content {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(data), 0o600))
	}
	restic.Run(t, "backup", "--tag", "generation=9", dir)
	f.advance(5000 * day)
	own, err = backup(t.Context(), r, kept, own)
	require.NoError(t, err)
	require.NoError(t, r.Prune(t.Context(), oneDay))
	restic.Run(t, "forget", "--prune", "--max-unused=0", "--keep-last=1")
	restic.Check(t)

	list, err := r.Snapshots(t.Context())
	require.NoError(t, err)
	require.Len(t, list, 2)
	require.Equal(t, own, list[0])
	require.Zero(t, list[1].Generation)
	requireFiles(t, r, list[0], kept)
	requireFiles(t, r, list[1], content)
	require.NoError(t, r.Check(t.Context()))
}
