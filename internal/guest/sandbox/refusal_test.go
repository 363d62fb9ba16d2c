//go:build linux

package sandbox

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestADeniedStepNamesItsRemedy(t *testing.T) {
	require.ErrorContains(t, namespacesRefused(syscall.EPERM), "--privileged")
	require.ErrorContains(t, refused("/etc", syscall.ENOSPC), "no space left")

	settings := t.TempDir()
	require.NotContains(t, permissionRemedy(settings), "sysctl")
	require.NoError(t, os.WriteFile(filepath.Join(settings, "apparmor_restrict_unprivileged_userns"), []byte("1\n"), 0o600))
	require.Contains(t, permissionRemedy(settings), "sysctl -w kernel.apparmor_restrict_unprivileged_userns=0")
}
