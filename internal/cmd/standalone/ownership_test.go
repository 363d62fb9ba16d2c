package standalone

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// An ordinary user owns an installation, and root runs the commands that write to it. Each command
// must refuse, and must change nothing.
func TestRootLeavesAUsersInstallationAlone(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	credentials := filepath.Join(m.data, credentialsDir)
	if os.Geteuid() == 0 {
		require.NoError(t, os.Chown(m.config, 65534, -1))
		require.NoError(t, os.Chown(credentials, 65534, -1))
	}
	refuses := func(owned string) {
		before := modificationTimes(t, m.home)
		for _, args := range []string{"setup --offer-to vouched", "offer-to vouched", "request-from vouched", "login", "kubeconfig"} {
			cmd := (&cli{root: true, home: m.home}).newCommand()
			cmd.SetArgs(append(strings.Fields(args), "--config", m.config))
			cmd.SetIn(strings.NewReader(""))
			cmd.SetOut(io.Discard)
			cmd.SetErr(io.Discard)
			require.ErrorContains(t, cmd.ExecuteContext(t.Context()), owned+" belongs to the user", args)
		}
		err := (&cli{root: true, config: m.config}).restore(t.Context(), &backup{Config: []byte(m.read(m.config))}, "-", "", io.Discard)
		require.ErrorContains(t, err, "run the command as that user")
		require.Equal(t, before, modificationTimes(t, m.home))
	}
	refuses(credentials)
	require.NoError(t, os.RemoveAll(credentials))
	refuses(m.config)
}

func TestKubeconfigFileOwner(t *testing.T) {
	t.Parallel()
	owned := func(id uint32, mode fs.FileMode) fs.FileInfo {
		info, err := fstest.MapFS{"f": {Mode: mode, Sys: &syscall.Stat_t{Uid: id, Gid: id}}}.Stat("f")
		require.NoError(t, err)
		return info
	}
	sudoer := owner{uid: 1000, gid: 1000}
	for name, c := range map[string]struct {
		dir, file fs.FileInfo
		want      int
	}{
		"new file in the user's directory":  {owned(1000, 0o755), nil, 1000},
		"new file in root's directory":      {owned(0, 0o755), nil, -1},
		"root's file":                       {owned(1000, 0o755), owned(0, 0o600), 0},
		"third user's file":                 {owned(0, 0o755), owned(1001, 0o600), 1001},
		"user's file in a shared directory": {owned(0, 0o777), owned(1000, 0o600), 1000},
	} {
		got, err := sudoer.forFile(c.dir, c.file)
		require.NoError(t, err, name)
		require.Equal(t, owner{uid: c.want, gid: c.want}, got, name)
	}
	_, err := sudoer.forFile(owned(0, 0o777), owned(1001, 0o600))
	require.ErrorContains(t, err, "belongs to another user")
}
