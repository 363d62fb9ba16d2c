package standalone

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// serveRelay accepts one SSH connection, and grants its requests until stop is called.
func serveRelay(t *testing.T, hostKey ssh.Signer) (address string, stop func()) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	config, stopped := &ssh.ServerConfig{NoClientAuth: true}, make(chan struct{})
	config.AddHostKey(hostKey)
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			<-stopped
			_ = conn.Close()
		}()
		if _, _, requests, err := ssh.NewServerConn(conn, config); err == nil {
			for request := range requests {
				_ = request.Reply(true, nil)
			}
		}
	}()
	stop = sync.OnceFunc(func() {
		_ = listener.Close()
		close(stopped)
	})
	t.Cleanup(stop)
	return listener.Addr().String(), stop
}

// Another program first uses the gateway's port. Then the service runs, and its relay stops. The status
// must show each state, and must give the remedy for each problem.
func TestStatusShowsTheGateway(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request-from", m.did())
	signer, private := testguest.NewKeyPair(t)
	key, err := ssh.MarshalPrivateKey(private, "")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(m.data, relayKeyFile), pem.EncodeToMemory(key), 0o600))
	server, stopRelay := serveRelay(t, signer)
	other, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := other.Addr().String()
	m.edit("offer: {", fmt.Sprintf("gateway: {listen: %q, relay: {server: %q, hostKey: %q}}\noffer: {",
		address, "tunnel@"+server, strings.TrimSpace(string(testguest.Line(signer)))))
	require.Contains(t, m.needsAttention(), "another program uses "+address+": stop that program, or change gateway.listen")
	require.NoError(t, other.Close())

	m.edit(address, "127.0.0.1:0")
	m.start()
	await := func(want string) string {
		var out *testbinary.Buffer
		testwait.Until(t, want, func() error {
			out = &testbinary.Buffer{}
			if err := m.do(t.Context(), out, "", "status"); !strings.Contains(out.String(), want) {
				return errors.Join(err, errors.New(out.String()))
			}
			return nil
		})
		return out.String()
	}
	require.Regexp(t, `Gateway +listens at 127\.0\.0\.1:[1-9]`, await("The tunnel is up: tunnel@"+server+" forwards its loopback port 7480"))
	stopRelay()
	require.Contains(t, await("that sshd is running"), "Problem: the tunnel from tunnel@"+server+" is down")

	require.NoError(t, os.Remove(filepath.Join(m.data, gatewayFile)))
	require.Contains(t, m.needsAttention(), "the service has not reported a gateway. Restart it with:")
}
