package kubectlinfra

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLargeScriptGetsOneErrorAtEverySize(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "script")
	for size, fits := range map[int]bool{64 << 10: true, 64<<10 + 1: false, 5 << 20: false} {
		require.NoError(t, os.WriteFile(name, make([]byte, size), 0o600))
		if _, err := readScript("--user-data", name, "a script"); fits {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "larger than 64 KiB")
		}
	}
}
