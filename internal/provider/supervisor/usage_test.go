package supervisor

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A directory contains 1 MiB of data with two hard links, a sparse file, and symbolic links to data
// outside the directory. Only the 1 MiB must count.
func TestDiskUsageCountsAllocatedBlocksOnce(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), t.TempDir()
	data := make([]byte, 1<<20)
	_, _ = rand.Read(data) // Random data occupies the same space on a file system that compresses.
	require.NoError(t, os.Mkdir(filepath.Join(dir, "sub"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "sub", "data"), data, 0o600))
	require.NoError(t, os.Link(filepath.Join(dir, "sub", "data"), filepath.Join(dir, "hard")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "sparse"), nil, 0o600))
	require.NoError(t, os.Truncate(filepath.Join(dir, "sparse"), 1<<30))
	require.NoError(t, os.WriteFile(filepath.Join(outside, "data"), data, 0o600))
	require.NoError(t, os.Symlink(outside, filepath.Join(dir, "directory")))
	require.NoError(t, os.Symlink(filepath.Join(outside, "data"), filepath.Join(dir, "file")))

	bytes, complete := diskUsage(t.Context(), dir, maxMeasuredFiles)
	require.True(t, complete)
	require.InDelta(t, len(data), bytes, 128<<10)
}

func TestDiskUsageReportsAnIncompleteMeasurement(t *testing.T) {
	t.Parallel()
	wide, deep := t.TempDir(), t.TempDir()
	for i := range 10 {
		require.NoError(t, os.WriteFile(filepath.Join(wide, strconv.Itoa(i)), nil, 0o600))
	}
	require.NoError(t, os.MkdirAll(filepath.Join(deep, strings.Repeat("d/", maxMeasuredDepth+1)), 0o700))
	for name, c := range map[string]struct {
		dir      string
		maxFiles int
		want     bool
	}{
		"at the limit":      {wide, 10, true},
		"too many files":    {wide, 9, false},
		"too deep":          {deep, maxMeasuredFiles, false},
		"missing directory": {filepath.Join(wide, "missing"), maxMeasuredFiles, false},
	} {
		_, complete := diskUsage(t.Context(), c.dir, c.maxFiles)
		require.Equal(t, c.want, complete, name)
	}
}
