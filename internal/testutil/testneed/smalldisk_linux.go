package testneed

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// SmallDisk calls test with an empty file system of the given size in bytes. To mount it, the calling
// top-level test runs again in its own namespaces.
func SmallDisk(t *testing.T, size int, test func(t *testing.T, dir string)) {
	t.Helper()
	if dir := os.Getenv("TEST_SMALL_DISK"); dir != "" {
		require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)))
		test(t, dir)
		return
	}
	UserNamespaces(t)
	cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--mount", os.Args[0], "-test.run=^"+t.Name()+"$", "-test.gocoverdir="+os.Getenv("GOCOVERDIR"))
	cmd.Env = append(os.Environ(), "TEST_SMALL_DISK="+t.TempDir())
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
