package installation

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRootDoesNotTakeOverAUsersDirectory(t *testing.T) {
	dir, user := t.TempDir(), os.Geteuid()
	root := user == 0
	if root {
		user = 65534
		require.NoError(t, os.Chown(dir, user, -1))
	}
	require.NoError(t, checkOwner(dir, user))
	require.NoError(t, checkOwner(filepath.Join(dir, "new"), 0))
	require.ErrorContains(t, checkOwner(dir, 0), "--data-dir=.infra-root")

	lock, err := AcquireLock(dir)
	require.NoError(t, err)
	require.NoError(t, lock.Release())
	require.Equal(t, root, checkOwner(dir, 0) == nil, "the directory stays with its first user")
	require.Equal(t, !root, checkOwner(dir, user) == nil, "the directory stays with its first user")
}
