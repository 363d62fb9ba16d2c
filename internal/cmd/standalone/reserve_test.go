package standalone

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReserveIsReleasedAndRestored(t *testing.T) {
	const mib = 1 << 20
	var free int64
	r := &reserve{dir: t.TempDir(), space: func(string) (int64, int64, error) { return 128 * mib, free, nil }}
	for _, step := range []struct {
		free, reserved int64
		starting, full bool
	}{
		{100 * mib, 8, true, false}, {5 * mib, 8, false, false}, {0, 4, false, true}, {0, 0, true, true},
		{8 * mib, 0, false, true}, {24 * mib, 0, false, false}, {40 * mib, 8, false, false},
	} {
		free = step.free
		r.adjust(t.Context(), step.starting)
		var reserved int64
		files, err := os.ReadDir(r.dir)
		require.NoError(t, err)
		for _, file := range files {
			info, err := file.Info()
			require.NoError(t, err)
			reserved += info.Sys().(*syscall.Stat_t).Blocks * 512 / mib
		}
		require.Equal(t, step.reserved, reserved, "MiB reserved with %d bytes free", free)
		require.Equal(t, step.full, r.problem.Load() != nil, "whether the disk is reported as full with %d bytes free", free)
	}
}
