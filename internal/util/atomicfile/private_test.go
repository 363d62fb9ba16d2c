package atomicfile

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWritePrivateFollowsLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, errors.Join(os.MkdirAll("real/deep", 0o700), os.Symlink("real/deep", "dir"), os.Symlink("../target", "dir/link"), os.Symlink("dir/link", "link")))
	for _, content := range []string{"the target is missing", "the target exists"} {
		require.NoError(t, WritePrivate("link", []byte(content)))
		written, err := os.ReadFile("real/target")
		require.NoError(t, err)
		require.Equal(t, content, string(written))
	}
	require.NoError(t, os.Symlink("loop", "loop"))
	require.ErrorIs(t, WritePrivate("loop", nil), syscall.ELOOP)
}
