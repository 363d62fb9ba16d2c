package qemu

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// installQEMU puts a QEMU on the PATH that always boots with emulation. If it is asked for KVM with
// the CPU and the sandbox of a real machine, it first runs the given shell code.
func installQEMU(t *testing.T, withKVM string) {
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\ncase $* in\n--version) exit;;\n*'-accel kvm -cpu max,vmx=off,svm=off -sandbox on'*) " + withKVM + ";;\nesac\nexit 85\n"
	for _, name := range []string{"qemu-system-x86_64", "qemu-img", "mke2fs"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestOneSlowBootDoesNotRuleOutKVM(t *testing.T) {
	installQEMU(t, `mkdir "$0.slow" && exec sleep 600`)
	k := new(kind)
	require.NoError(t, k.Check(t.Context()))
	require.True(t, k.usesKVM())
}

func TestAFailureOfKVMIsShownUntilItIsRepaired(t *testing.T) {
	installQEMU(t, "echo failed to set MSR >&2; exit 1")
	k := new(kind)
	require.NoError(t, k.Check(t.Context()))
	k.retryKVM(t.Context())
	require.Equal(t, ReasonEmulated, k.Warning().Reason)
	require.Contains(t, k.Warning().Message, "failed to set MSR")

	installQEMU(t, "true")
	k.retryKVM(t.Context())
	require.True(t, k.usesKVM())
	require.NotContains(t, k.Warning().Message, "KVM")
}
