package qemu

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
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

func newKind() *kind { return &kind{Host: &machinehost.Host{}} }

func TestOneSlowBootDoesNotRuleOutKVM(t *testing.T) {
	installQEMU(t, `mkdir "$0.slow" && exec sleep 600`)
	k := newKind()
	require.NoError(t, k.Check(t.Context()))
	require.True(t, k.usesKVM())
}

func TestAFailureOfKVMIsShownUntilItIsRepaired(t *testing.T) {
	installQEMU(t, "echo failed to set MSR >&2; exit 1")
	k := newKind()
	require.NoError(t, k.Check(t.Context()))
	k.retryKVM(t.Context())
	require.Equal(t, ReasonEmulated, k.Warning().Reason)
	require.Contains(t, k.Warning().Message, "failed to set MSR")

	installQEMU(t, "true")
	k.retryKVM(t.Context())
	require.True(t, k.usesKVM())
	require.NotContains(t, k.Warning().Message, "KVM")
}

func TestAMissingOrOldQEMUIsReported(t *testing.T) {
	programs := t.TempDir()
	t.Setenv("PATH", programs)
	install := func(version string) {
		for _, name := range []string{"qemu-system-x86_64", "qemu-img", "mke2fs"} {
			path := filepath.Join(programs, name)
			require.NoError(t, os.WriteFile(path+".new", []byte("#!/bin/sh\necho QEMU emulator version "+version+"\n"), 0o700))
			require.NoError(t, os.Rename(path+".new", path))
		}
	}
	expect := func(message string) {
		t.Helper()
		problems := newKind().Health(t.Context(), nil)
		require.Len(t, problems, 1)
		require.Equal(t, provider.CodeHypervisorUnavailable, problems[0].Code)
		require.Contains(t, problems[0].Message, message)
	}
	expect("was not found: install")
	install("6.2.0")
	expect("has version 6.2.0: install QEMU 7 or later")
	_, err := New(machinehost.Config{Config: supervisor.Config{Dir: t.TempDir()}})
	require.Error(t, err)
	install("10.0.2")
	require.Empty(t, newKind().Health(t.Context(), nil))
}
