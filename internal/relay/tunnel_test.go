package relay

import (
	"context"
	"crypto/ed25519"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func newSigner(t *testing.T) ssh.Signer {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	signer, err := ssh.NewSignerFromKey(key)
	require.NoError(t, err)
	return signer
}

// fakeRelay starts an SSH server that grants every request. Whenever a client requests port
// forwarding, the client's connection is sent to the returned channel.
func fakeRelay(t *testing.T) (Config, <-chan *ssh.ServerConn) {
	t.Helper()
	hostKey, server, conns := newSigner(t), &ssh.ServerConfig{NoClientAuth: true}, make(chan *ssh.ServerConn, 10)
	server.AddHostKey(hostKey)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			tcp, err := listener.Accept()
			if err != nil {
				return
			}
			conn, _, requests, err := ssh.NewServerConn(tcp, server)
			if err != nil {
				continue
			}
			go func() {
				for request := range requests {
					if request.Reply(true, nil) == nil && request.Type == "tcpip-forward" {
						conns <- conn
					}
				}
			}()
		}
	}()
	address := listener.Addr().(*net.TCPAddr)
	return Config{Server: Server{"tunnel", "127.0.0.1", address.Port}, Key: newSigner(t), HostKey: hostKey.PublicKey(), FirstPort: 20000, LastPort: 20000}, conns
}

func open(conn ssh.Conn, port uint32) error {
	_, _, err := conn.OpenChannel("forwarded-tcpip", ssh.Marshal(struct {
		Address string
		Port    uint32
	}{"0.0.0.0", port}))
	return err
}

func TestTunnelReconnectsAfterALossWithWaitingConnections(t *testing.T) {
	config, conns := fakeRelay(t)
	guest, err := net.Listen("tcp", "127.0.0.1:0") // it never answers
	require.NoError(t, err)
	defer guest.Close() //nolint:errcheck // unused
	config.Target = func(int) string { return guest.Addr().String() }
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { New(config, func() ([]int, error) { return []int{20000}, nil }).Run(ctx, func() {}) })

	first := <-conns
	require.Error(t, open(first, 22), "the relay reached a port that is not forwarded")
	for range 100 {
		running.Go(func() { _ = open(first, 20000) })
	}
	require.NoError(t, open(first, 20000))
	require.NoError(t, first.Close())
	require.NoError(t, open(<-conns, 20000))
}

func TestChangedHostKeyIsRefused(t *testing.T) {
	config, _ := fakeRelay(t)
	config.HostKey = newSigner(t).PublicKey()
	_, err := Check(t.Context(), config)
	require.ErrorContains(t, err, "set offer.relay.hostKey")
}

// The relay's sshd listens on all addresses, as it does with GatewayPorts yes. Only connections from the
// relay itself may reach the gateway.
func TestGatewayAcceptsOnlyTheRelaysLoopback(t *testing.T) {
	config, conns := fakeRelay(t)
	clients := make(chan netip.Addr, 2)
	config.Gateway, config.Dial = true, func(_ context.Context, _ string, client netip.Addr) (net.Conn, error) {
		clients <- client
		return nil, net.ErrClosed
	}
	tunnel := New(config, func() ([]int, error) { return []int{7480}, nil })
	start(t, tunnel)
	conn := <-conns
	for _, origin := range []string{"192.0.2.1", "127.0.0.1"} {
		channel, err := openFrom(conn, 7480, origin)
		require.NoError(t, err)
		_, _ = io.Copy(io.Discard, channel) // waits until the tunnel has handled the connection
	}
	require.Equal(t, "127.0.0.1", (<-clients).String())
	tunnel.forwarding.Lock()
	defer tunnel.forwarding.Unlock()
	require.Contains(t, string(tunnel.session.forwardRequest(7480)), "127.0.0.1")
}
