package relay

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

// The fake relay grants a forwarding request, but does not listen. The check must return a script
// that has the real user, key and ports.
func TestUnpublishedPortsComeWithAScript(t *testing.T) {
	t.Parallel()
	config, _ := fakeRelay(t)
	config.Server.User, config.FirstPort, config.LastPort = "guests", 2, 3
	_, err := Check(t.Context(), config)
	var unprepared *UnpreparedError
	require.ErrorAs(t, err, &unprepared)
	require.Contains(t, unprepared.Script, "\nuser=guests first=2 last=3\n")
	require.Contains(t, unprepared.Script, "<<'KEY'\n"+string(ssh.MarshalAuthorizedKey(config.Key.PublicKey()))+"KEY\n")
	_, body, _ := strings.Cut(strings.TrimSuffix(unprepared.Script, "END\n"), "\n")
	out, err := exec.Command("sh", "-n", "-c", body).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// The test runs the part of the script that installs the key, with stubs for the system's programs. The
// script must refuse a user that can log in. For any other user, the key must not get a shell.
func TestScriptRequiresADedicatedUser(t *testing.T) {
	t.Parallel()
	_, body, _ := strings.Cut(preparation, "\n")
	body, _, found := strings.Cut(body, `printf '%s\n' "Match User`)
	require.True(t, found)
	const stubs = `getent() { test -n "$ENTRY" && echo "$ENTRY"; }; sshd() { :; }; id() { :; }; useradd() { :; }; runuser() { shift 3; "$@"; }
`
	for entry, accepted := range map[string]bool{
		"": true, "u:x:9:9::/u:/usr/sbin/nologin": true, "u:x:9:9::/u:/bin/false": true, "u:x:9:9::/u:/bin/bash": false, "u:x:9:9::/u:": false,
	} {
		home := t.TempDir()
		cmd := exec.Command("sh", "-euc", stubs+strings.Replace(body, "ssh-keygen -lf -", "cat", 1))
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "ENTRY=" + entry}
		out, err := cmd.CombinedOutput()
		keys, _ := os.ReadFile(filepath.Join(home, ".ssh", "authorized_keys"))
		if accepted {
			require.NoError(t, err, "%s", out)
			require.Equal(t, "\nrestrict,port-forwarding,command=\"/usr/sbin/nologin\" THE LINE\n", string(keys))
		} else {
			require.Error(t, err, entry)
			require.Contains(t, string(out), "Use a dedicated user")
			require.Empty(t, keys)
		}
	}
}

// The caller gives up while the check waits for its test connection. The error must not blame the
// relay's settings.
func TestInterruptedCheckGetsNoScript(t *testing.T) {
	t.Parallel()
	config, _ := fakeRelay(t)
	silent, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close() //nolint:errcheck // it has no data
	config.FirstPort = silent.Addr().(*net.TCPAddr).Port
	config.LastPort = config.FirstPort
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		if conn, err := silent.Accept(); err == nil {
			_ = conn.Close()
		}
		cancel()
	}()
	_, err = Check(ctx, config)
	require.ErrorContains(t, err, "did not complete the check")
	require.NotErrorAs(t, err, new(*UnpreparedError))
}

func TestUnusualUserGetsNoScript(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"a b", "a;b", "$a", "a\nb", "../a", "-a", "*"} {
		var unprepared *UnpreparedError
		require.ErrorAs(t, (&Config{Server: Server{User: user}, Key: newSigner(t)}).unprepared("refused"), &unprepared)
		require.Empty(t, unprepared.Script, user)
	}
}

func TestCheckLeavesUsedPortsAlone(t *testing.T) {
	t.Parallel()
	config, forwarded := fakeRelay(t)
	_, err := Check(t.Context(), config, config.FirstPort)
	require.NoError(t, err)
	require.Empty(t, forwarded)
}
