package standalone

import (
	"os"
	"path/filepath"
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
		full           bool
	}{{100 * mib, 8, false}, {2 * mib, 8, false}, {0, 0, true}, {8 * mib, 0, true}, {24 * mib, 8, false}} {
		free = step.free
		r.adjust(t.Context())
		var reserved int64
		if info, err := os.Stat(filepath.Join(r.dir, reserveFile)); err == nil {
			reserved = info.Sys().(*syscall.Stat_t).Blocks * 512 / mib
		}
		require.Equal(t, step.reserved, reserved, "MiB reserved with %d bytes free", free)
		require.Equal(t, step.full, r.problem.Load() != nil, "whether the disk is reported as full with %d bytes free", free)
	}
}
