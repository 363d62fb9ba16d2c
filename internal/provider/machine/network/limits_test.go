package network

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// anywhere is a placeholder destination. The tests' dialers connect to a test server instead.
var anywhere = netip.MustParseAddrPort("192.0.2.1:7")

func allow(_ string, to netip.AddrPort) (netip.AddrPort, bool) { return to, true }

// counted is a connection that updates two counters: the number of writes and the number of open
// connections.
type counted struct {
	net.Conn
	open, writes *atomic.Int32
	closed       atomic.Bool
}

func (c *counted) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func (c *counted) Close() error {
	if !c.closed.Swap(true) {
		c.open.Add(-1)
	}
	return c.Conn.Close()
}

func TestManyDatagramsUseFewSockets(t *testing.T) {
	_, server := echo(t)
	var open, writes atomic.Int32
	s := machine(t, Config{Route: allow, Connections: 32}, func(ctx context.Context, network, _ string) (net.Conn, error) {
		if n := open.Add(1); n > 32/4+1 {
			t.Errorf("%d sockets are open, want at most 9", n)
		}
		c, err := new(net.Dialer).DialContext(ctx, network, server)
		return &counted{Conn: c, open: &open, writes: &writes}, err
	})
	const datagrams = 300
	for port := range uint16(datagrams) {
		to := full(netip.AddrPortFrom(anywhere.Addr(), 1+port))
		c, err := gonet.DialUDP(s, nil, &to, ipv4.ProtocolNumber)
		if err != nil {
			t.Fatal(err)
		}
		if got := roundTrip(t, c, "datagram"); got != "datagram" {
			t.Errorf("echo = %q, want datagram", got)
		}
		_ = c.Close()
	}
	if writes.Load() != datagrams {
		t.Errorf("%d datagrams were sent, want %d", writes.Load(), datagrams)
	}
}

func TestConnectionsAreLimited(t *testing.T) {
	server, _ := echo(t)
	s := machine(t, Config{Route: allow, Connections: 1}, func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server)
	})
	first, err := gonet.DialContextTCP(t.Context(), s, full(anywhere), ipv4.ProtocolNumber)
	if err != nil {
		t.Fatal(err)
	}
	connect := func() error {
		c, err := gonet.DialContextTCP(t.Context(), s, full(anywhere), ipv4.ProtocolNumber)
		if err != nil {
			return fmt.Errorf("dial: %w", err)
		}
		return c.Close()
	}
	if connect() == nil {
		t.Error("a second connection was accepted")
	}
	_ = first.Close()
	testwait.Until(t, "a free slot", connect)
}

func TestAOneWayFlowLastsUntilItIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender, here := net.Pipe()
		there, receiver := net.Pipe()
		flows, f := &flowTable{idle: idle, open: map[*flow]struct{}{}}, &flow{here: here, there: there}
		flows.add(f)
		go flows.relay(f, here, there, make([]byte, 1))
		go flows.relay(f, there, here, make([]byte, 1))
		go func() {
			for range 10 {
				time.Sleep(idle / 2)
				_, _ = sender.Write([]byte("x")) // the receiver counts them
			}
		}()
		if got, err := io.ReadAll(receiver); len(got) != 10 || err != nil {
			t.Errorf("received %q, %v, want 10 bytes", got, err)
		}
	})
}

// The fake clock of synctest advances only while the limiter waits. The elapsed time is therefore
// exactly the delay that the limiter adds.
func TestBandwidthIsLimited(t *testing.T) {
	n, err := New(Config{Bandwidth: 100_000})
	if err != nil {
		t.Fatal(err)
	}
	defer n.stack.Close()
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		go func() {
			for range 1000 {
				_, _ = there.Write(append(binary.BigEndian.AppendUint32(nil, 1000), make([]byte, 1000)...))
			}
			_ = there.Close()
		}()
		start := time.Now()
		_ = n.receive(t.Context(), here) // It returns when the pipe is closed.
		if got := time.Since(start).Round(time.Second); got != 9*time.Second {
			t.Errorf("receiving 1 MB took %s, want 9s", got)
		}
	})
}

func TestALowBandwidthLimitsTheMTU(t *testing.T) {
	for bandwidth, want := range map[int64]int{0: 65520, 125e6: 65520, 1e6: 10000, 1e4: 1500} {
		if got := MTU(bandwidth); got != want {
			t.Errorf("MTU(%d) = %d, want %d", bandwidth, got, want)
		}
	}
}

func TestNewFlowsAreLimited(t *testing.T) {
	_, server := echo(t)
	var flows atomic.Int32
	s := machine(t, Config{Route: allow, Connections: 256}, func(ctx context.Context, network, _ string) (net.Conn, error) {
		flows.Add(1)
		return new(net.Dialer).DialContext(ctx, network, server)
	})
	const burst, perSecond = 1024, 16
	began := time.Now()
	for port := uint16(1); port < 3*burst; port++ {
		to := full(netip.AddrPortFrom(anywhere.Addr(), port))
		c, err := gonet.DialUDP(s, nil, &to, ipv4.ProtocolNumber)
		require.NoError(t, err)
		if port <= burst {
			require.Equal(t, "datagram", roundTrip(t, c, "datagram"))
		} else {
			_, _ = c.Write([]byte("datagram")) // it may be dropped
			time.Sleep(100 * time.Microsecond)
		}
		require.NoError(t, c.Close())
	}
	require.LessOrEqual(t, float64(flows.Load()), burst+perSecond*time.Since(began).Seconds())
}

func TestDNSFollowsTheHostsNameserver(t *testing.T) {
	var current string
	n, err := New(Config{
		Route:      func(_ string, to netip.AddrPort) (netip.AddrPort, bool) { return to, false },
		Nameserver: func() string { return current },
	})
	require.NoError(t, err)
	defer n.stack.Close()
	query := stack.TransportEndpointID{LocalAddress: tcpip.AddrFrom4(guest.Network.Gateway.As4()), LocalPort: 53}
	require.Empty(t, n.target("udp", query))
	for _, current = range []string{"192.0.2.1", "192.0.2.2"} {
		require.Equal(t, current+":53", n.target("udp", query))
	}
}
