package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func start(t *testing.T, tunnel *Tunnel) {
	t.Helper()
	var running sync.WaitGroup
	running.Go(func() { tunnel.Run(t.Context(), func() {}) })
	t.Cleanup(running.Wait)
}

func openFrom(conn ssh.Conn, port int, origin string) (ssh.Channel, error) {
	channel, _, err := conn.OpenChannel("forwarded-tcpip", ssh.Marshal(struct {
		Address    string
		Port       uint32
		Origin     string
		OriginPort uint32
	}{"0.0.0.0", uint32(port), origin, 1234}))
	return channel, err
}

func TestTheGuestLearnsTheClientsAddress(t *testing.T) {
	config, conns := fakeRelay(t)
	clients := make(chan netip.Addr, 1)
	config.Dial = func(_ context.Context, _ string, client netip.Addr) (net.Conn, error) {
		clients <- client
		return nil, net.ErrClosed
	}
	start(t, New(config, func() ([]int, error) { return []int{20000}, nil }))
	conn := <-conns
	for origin, want := range map[string]string{"11.0.0.7": "11.0.0.7", "::ffff:11.0.0.7": "11.0.0.7", "2001:db8::1": "2001:db8::1", "UNKNOWN": "invalid IP"} {
		_, err := openFrom(conn, 20000, origin)
		require.NoError(t, err)
		require.Equal(t, want, (<-clients).String())
	}
}

func TestThePublicAddressIsFollowedAndAScannerIsIgnored(t *testing.T) {
	config, conns := fakeRelay(t)
	address, err := testport.Free()
	require.NoError(t, err)
	forwarded, err := net.Listen("tcp", address)
	require.NoError(t, err)
	defer forwarded.Close() //nolint:errcheck // the test has ended
	port := forwarded.Addr().(*net.TCPAddr).Port
	config.FirstPort, config.LastPort = port, port
	tunnel := New(config, func() ([]int, error) { return nil, nil })
	tunnel.recheck = time.Millisecond
	start(t, tunnel)
	for _, public := range []string{"11.0.0.7", "11.0.0.8"} {
		conn := <-conns
		probe, err := forwarded.Accept()
		require.NoError(t, err)
		scanner, err := openFrom(conn, port, "11.9.9.9")
		require.NoError(t, err)
		require.NoError(t, scanner.CloseWrite())
		_, _ = io.Copy(io.Discard, scanner) // it waits until the tunnel has handled the scanner
		channel, err := openFrom(conn, port, public)
		require.NoError(t, err)
		_, _ = io.Copy(channel, probe) // the address is checked
		require.NoError(t, probe.Close())
		testwait.Until(t, "the public address", func() error {
			if got := tunnel.PublicAddress(); got.String() != public {
				return fmt.Errorf("got %s, want %s", got, public)
			}
			return nil
		})
	}
}

func TestTheTunnelFollowsTheRelaysName(t *testing.T) {
	config, conns := fakeRelay(t)
	tunnel := New(config, func() ([]int, error) { return []int{20000}, nil })
	var lookups atomic.Int32
	tunnel.recheck = time.Millisecond
	tunnel.config.lookup = func(context.Context, string, string) ([]net.IP, error) {
		switch lookups.Add(1) {
		case 1:
			return nil, errors.New("the nameserver is down")
		case 3:
			return []net.IP{net.IPv4(127, 0, 0, 2)}, nil
		}
		return []net.IP{net.IPv4(127, 0, 0, 1)}, nil
	}
	start(t, tunnel)
	_ = (<-conns).Wait() // it returns why the connection has ended
	require.GreaterOrEqual(t, lookups.Load(), int32(3), "the tunnel reconnected before the name changed")
	<-conns
}

// After a session is lost, the relay's sshd can keep the session's port open. It frees the port
// after a timeout, but each connection to the port restarts that timeout. The tunnel must therefore
// connect to the port at most once.
func TestAHeldPortIsContactedAtMostOnce(t *testing.T) {
	for _, c := range []struct {
		name    string
		held    heldPorts
		want    int
		message string
	}{
		{"after a power loss", heldPorts{since: time.Now()}, 1, "stop the program"},
		{"at a new address", heldPorts{since: time.Now(), addressChanged: true}, 0, "new public address"},
		{"on a relay without a timeout", heldPorts{since: time.Now().Add(-2 * nudgeDelay), addressChanged: true}, 1, "ClientAliveInterval"},
	} {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		c.held.config = &Config{Server: Server{Host: "127.0.0.1"}}
		for range 5 {
			err := c.held.explain(t.Context(), []int{port.Addr().(*net.TCPAddr).Port})
			require.ErrorIs(t, err, ErrPortTaken)
			require.ErrorContains(t, err, c.message)
		}
		last, err := net.Dial("tcp", port.Addr().String())
		require.NoError(t, err)
		got := 0
		for ; ; got++ {
			conn, err := port.Accept()
			require.NoError(t, err)
			require.NoError(t, conn.Close())
			if conn.RemoteAddr().String() == last.LocalAddr().String() {
				break
			}
		}
		require.NoError(t, errors.Join(last.Close(), port.Close()))
		require.Equal(t, c.want, got, "connections %s", c.name)
	}
}

func TestBusyGuestsLeaveConnectionsForOthers(t *testing.T) {
	const portsPerGuest = 33
	s := &session{forwards: map[int]*forward{}}
	for port := range 4 * portsPerGuest {
		s.forwards[port] = &forward{owner: strconv.Itoa(port / portsPerGuest)}
	}
	flood := func(guest int) (admitted int) {
		for port := 1; port < portsPerGuest; port++ { // Port 0 represents SSH.
			for range 2000 {
				if s.acquire(s.forwards[guest*portsPerGuest+port]) {
					admitted++
				}
			}
		}
		return admitted
	}
	require.Greater(t, flood(0), 400, "connections of the first busy guest")
	require.Greater(t, flood(1), 100, "connections of the second busy guest")
	flood(2)
	flood(3)
	for guest := range 4 {
		for range 2 {
			require.True(t, s.acquire(s.forwards[guest*portsPerGuest]), "the SSH port of guest %d is blocked", guest)
		}
	}
	require.Less(t, s.total+len(s.forwards), 1000, "files that the relay has open")
	require.NotEmpty(t, s.takeRejections())
	require.Empty(t, s.takeRejections())
}
