//go:build unix

package remote

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// With -G, OpenSSH prints the settings of the login instead of connecting.
func TestALoginSuitsTheUsersSettings(t *testing.T) {
	program, err := exec.LookPath("ssh")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ssh"), fmt.Appendf(nil, "#!/bin/sh\nexec %q -G -F \"$0.config\" \"$@\"\n", program), 0o700))
	t.Setenv("PATH", dir)
	const shared = "ControlMaster auto\nControlPersist 10m\n"
	for _, c := range []struct {
		config, want string
		batch        bool
	}{
		{config: "", want: "connecttimeout 20"},
		{config: "ProxyJump jump", want: "connecttimeout 120"},
		{config: "ProxyCommand ssh -W %h:%p jump", want: "connecttimeout 120"},
		{config: "ProxyJump jump", batch: true, want: "connecttimeout 20"},
		{config: shared, want: "controlmaster auto"},
		{config: shared + "ForwardAgent yes", want: "controlmaster false"},
		{config: shared + "ForwardAgent yes", want: "forwardagent no"},
		{config: shared + "ForwardX11 yes", want: "controlmaster false"},
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "ssh.config"), []byte("Host server\n"+c.config+"\n"), 0o600))
		tunnel := &Tunnel{Options: Options{Server: Address{Host: "server"}, Batch: c.batch}}
		settings, err := tunnel.command(t.Context()).Output()
		require.NoError(t, err)
		assert.Contains(t, string(settings), "\n"+c.want+"\n", c.config)
	}
}
