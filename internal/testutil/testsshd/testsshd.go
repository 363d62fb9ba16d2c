// Package testsshd runs OpenSSH's server for the current user, with a temporary home directory.
package testsshd

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testlatency"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
)

const program = "/usr/sbin/sshd"

// Server starts an sshd for each connection to a port on loopback.
type Server struct {
	// Home is the home directory of the sessions. Its directory bin is their whole PATH, and its file .start runs before each command.
	Home string
	// ClientConfig is an ssh_config that makes the server available as the host "server".
	ClientConfig string
	// Connections counts the accepted connections.
	Connections atomic.Int32
	open        sync.Map // net.Conn → true
}

// Start starts a Server whose connections have the given round-trip time.
func Start(t testing.TB, roundTrip time.Duration) *Server {
	t.Helper()
	if _, err := os.Stat(program); err != nil {
		testneed.Missing(t, "sshd", "Install openssh-server with your package manager.")
	}
	if os.Geteuid() == 0 {
		require.NoError(t, os.MkdirAll("/run/sshd", 0o755))
	}
	s := &Server{Home: t.TempDir()}
	require.NoError(t, exec.CommandContext(t.Context(), "sh", "-ec", `cd "$0"; mkdir bin; touch .start; ssh-keygen -q -t ed25519 -N '' -f key
echo "server $(cat key.pub)" >known_hosts`, s.Home).Run())
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	s.ClientConfig = fmt.Sprintf("Host server\n Hostname 127.0.0.1\n Port %d\n HostKeyAlias server\n BatchMode yes\n IdentitiesOnly yes\n"+
		" IdentityFile %s/key\n UserKnownHostsFile %[2]s/known_hosts\n", listener.Addr().(*net.TCPAddr).Port, s.Home)
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			s.Connections.Add(1)
			s.open.Store(conn, true)
			serving.Go(func() { s.serve(t.Context(), conn, roundTrip) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		s.Disconnect()
		serving.Wait()
	})
	return s
}

// Disconnect closes all current connections.
func (s *Server) Disconnect() {
	for conn := range s.open.Range {
		_ = conn.(net.Conn).Close() // It may have ended.
	}
}

func (s *Server) serve(ctx context.Context, conn net.Conn, roundTrip time.Duration) {
	time.Sleep(roundTrip * 3 / 2) // TCP's handshake
	key := filepath.Join(s.Home, "key")
	cmd := exec.CommandContext(ctx, program, "-i", "-f", "/dev/null", "-h", key, "-oAuthorizedKeysFile="+key+".pub", "-oStrictModes=no", "-oUsePAM=yes",
		"-oKbdInteractiveAuthentication=no", "-oPasswordAuthentication=no", "-oDisableForwarding=yes", "-oSetEnv=HOME="+s.Home,
		`-oForceCommand=exec /bin/sh -c 'unset KUBECONFIG; PATH=$HOME/bin; . "$HOME/.start"; eval "$SSH_ORIGINAL_COMMAND"'`)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if inErr != nil || outErr != nil || cmd.Start() != nil {
		_ = conn.Close() // The client reports the failure.
		return
	}
	var copying sync.WaitGroup
	copying.Go(func() { testlatency.Copy(in, conn, roundTrip/2) })
	testlatency.Copy(conn, out, roundTrip/2)
	copying.Wait()
	_ = cmd.Wait() // sshd also fails after an ordinary disconnection.
}
