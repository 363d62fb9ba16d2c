//go:build e2e

package vm

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

func TestAnOverlayGrowsAndNeverShrinks(t *testing.T) {
	require.Zero(t, os.Geteuid(), "this test switches users: run it as root")
	c := &Config{Config: machine.Config{Dir: t.TempDir()}, User: 0x70000000}
	m := &Machine{Image: filepath.Join(t.TempDir(), "image.qcow2"), Disk: 8 << 20}
	require.NoError(t, run(t.Context(), "qemu-img", "create", "-q", "-f", "qcow2", m.Image, "4M"))
	require.NoError(t, m.makeDisk(t.Context(), c.Dir))
	access := func(command string) {
		output, err := exec.CommandContext(t.Context(), "qemu-io", "-c", command, m.diskPath(c.Dir)).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	access("write -P 7 7M 1M")
	for _, m.Disk = range []int64{1e8 + 1, 1 << 20} {
		require.NoError(t, m.growDisk(t.Context(), c))
		h, err := readHeader(m.diskPath(c.Dir))
		require.NoError(t, err)
		require.Equal(t, header{size: 100000256, backing: m.Image}, h)
		access("read -P 7 7M 1M")
	}
}
