package sftpd_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pkg/sftp"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	m.Run()
}

// OpenSSH's sftp client works with the agent's SFTP server. The test makes the client start that
// server directly. If the client connected to a guest, the guest would run OpenSSH's sftp-server
// instead.
func TestOpenSSHClient(t *testing.T) {
	t.Parallel()
	const files = "umask 022; mkdir -p empty deep/er; echo content >file; ln -s deep/er link; echo inner >deep/file"
	for name, c := range map[string]struct{ commands, check string }{
		"rmdir keeps a file":           {"-rmdir file", "test -f file"},
		"rmdir keeps a link":           {"-rmdir link", "test -L link"},
		"rm keeps a directory":         {"-rm empty", "test -d empty"},
		"rm and rmdir":                 {"rm file\nrm link\nrmdir empty", "test ! -e file -a ! -L link -a ! -e empty -a -d deep/er"},
		"a parent is that of a target": {"cd link\nrm ../file", "test -f file -a ! -e deep/file"},
		"cd resolves links":            {"cd link/..\nmkdir new", "test -d deep/new"},
		"upload of a new directory":    {"put -R deep copy", "diff -r deep copy"},
		"upload to a trailing slash":   {"put -R deep empty/", "diff -r deep empty/deep"},
		"resumed upload":               {"put deep/file part\n!echo more >>deep/file\nreput deep/file part", "cmp deep/file part"},
		"rename and links":             {"rename file new\nln -s new soft\nln new hard", "test $(readlink soft) = new -a new -ef hard"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", files+`; sftp -b - -D "$0 sftp-server"; `+c.check, testguest.Link(t))
			cmd.Dir, cmd.Stdin = t.TempDir(), strings.NewReader(c.commands+"\n")
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
		})
	}
}

func TestLibraryClient(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), testguest.Link(t), "sftp-server")
	cmd.Dir = t.TempDir()
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	client, err := sftp.NewClientPipe(out, in)
	require.NoError(t, err)

	content := make([]byte, 1<<20+3)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	for _, flag := range []int{os.O_CREATE, os.O_APPEND} {
		f, err := client.OpenFile("file", os.O_WRONLY|flag)
		require.NoError(t, err)
		_, err = f.Write(content)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
	want := bytes.Repeat(content, 2)
	stored, err := os.ReadFile(filepath.Join(cmd.Dir, "file"))
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, stored), "the file has %d bytes after the append, want %d", len(stored), len(want))

	f, err := client.Open("file")
	require.NoError(t, err)
	var downloaded bytes.Buffer
	_, err = f.WriteTo(&downloaded)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, downloaded.Bytes()), "the download differs")
	require.NoError(t, client.Close())
	require.NoError(t, cmd.Wait())
}
