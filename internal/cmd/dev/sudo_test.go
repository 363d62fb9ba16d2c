package dev_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
)

func TestTheUserOfSudoGetsOnlyTheFilesForClients(t *testing.T) {
	t.Setenv("SUDO_UID", "65534")
	t.Setenv("SUDO_GID", "65534")
	user, mode := 65534, 0o710
	if os.Geteuid() != 0 { // as after sudo -u
		user, mode = os.Geteuid(), 0o700
	}
	dir := filepath.Join(t.TempDir(), "data")
	d := testdev.Start(t, testdev.Options{DataDir: dir})
	stat := func(path string) (s syscall.Stat_t) {
		require.NoError(t, syscall.Stat(path, &s))
		return s
	}
	for _, file := range []string{d.Kubeconfig, d.PDS.PasswordFile, filepath.Join(dir, "pds.json")} {
		require.EqualValues(t, user, stat(file).Uid, file)
		parent := stat(filepath.Dir(file))
		require.EqualValues(t, os.Geteuid(), parent.Uid, file)
		require.EqualValues(t, mode, parent.Mode&0o777, file)
		require.Equal(t, stat(file).Gid, parent.Gid, file)
		siblings, err := filepath.Glob(filepath.Join(filepath.Dir(file), "*"))
		require.NoError(t, err)
		for _, path := range siblings {
			require.Zero(t, stat(path).Mode&0o067, "%s must be private", path)
		}
	}
}
