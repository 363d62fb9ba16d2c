package repository

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
)

// A file does not fit on a small disk, and another program then takes the last byte. Pruning must make space for the next
// backup, also the second time. The test runs itself in a namespace, in which it can mount the disk.
func TestPruningRecoversFromFullDisk(t *testing.T) {
	t.Parallel()
	const diskSize = 24 << 20
	dir := os.Getenv("TEST_SMALL_DISK")
	if dir == "" {
		testneed.UserNamespaces(t)
		cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--mount", os.Args[0], "-test.run="+t.Name())
		cmd.Env = append(os.Environ(), "TEST_SMALL_DISK="+t.TempDir())
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=24m"))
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
