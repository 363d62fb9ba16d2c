package repository

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
)

// A file does not fit on a small disk, and another program then takes the last byte. Pruning must make space for the next
// backup, also the second time.
func TestPruningRecoversFromFullDisk(t *testing.T) {
	t.Parallel()
	testneed.SmallDisk(t, diskSize, pruneFullDisk)
}

const diskSize = 24 << 20

func pruneFullDisk(t *testing.T, dir string) {
	r, err := Init(t.Context(), storage.Sub(storage.NewDirectory(dir), "db"), []string{password}, newFixture(t).options())
	require.NoError(t, err)
	for round := range byte(2) {
		content := files{"a": noise(round, 1000)}
		_, err = backup(t.Context(), r, files{"large": noise(9, diskSize)}, scheduled)
		require.ErrorIs(t, err, storage.ErrNoSpace)
		require.ErrorIs(t, os.WriteFile(filepath.Join(dir, "other"), make([]byte, diskSize), 0o600), syscall.ENOSPC)
		_, err = backup(t.Context(), r, content, scheduled)
		require.ErrorIs(t, err, storage.ErrNoSpace)

		require.NoError(t, r.Check(t.Context()))
		require.NoError(t, r.Prune(t.Context(), Policy{KeepDays: 1, Full: true}))
		s, err := backup(t.Context(), r, content, scheduled)
		require.NoError(t, err)
		requireFiles(t, r, s, content)
	}
	testrestic.Repository{Location: filepath.Join(dir, "db"), Password: password}.Check(t)
}
