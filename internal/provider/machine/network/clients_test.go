package network

import (
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
)

// disguised is a listener whose connections report fake remote addresses. It reads those addresses
// from a channel.
type disguised struct {
	net.Listener
	clients chan netip.Addr
}

type disguisedConn struct {
	net.Conn
	client netip.Addr
}

func (l disguised) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return disguisedConn{conn, <-l.clients}, nil
}

func (c disguisedConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: c.client.AsSlice(), Port: 1234} }
func (disguisedConn) LocalAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 5), Port: 20000}
}

func TestTheMachineSeesTheAddressesOfClients(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	relayed, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	require.NoError(t, err)
	direct := disguised{port, make(chan netip.Addr, 1)}
	s := machine(t, Config{Listeners: map[net.Listener]uint16{direct: 80, relayed: 80}}, nil)
	served, err := gonet.ListenTCP(s, tcpip.FullAddress{NIC: nic, Port: 80}, ipv4.ProtocolNumber)
	require.NoError(t, err)

	// seen connects as a client, and returns the source address that the machine sees. The client
	// tries to forge another address by sending the output of AnnounceClient as its data.
	seen := func(l net.Listener, client string) netip.Addr {
		conn, err := net.Dial(l.Addr().Network(), l.Addr().String())
		require.NoError(t, err)
		if l == relayed {
			require.NoError(t, AnnounceClient(conn, netip.MustParseAddr(client)))
		} else {
			direct.clients <- netip.MustParseAddr(client)
		}
		require.NoError(t, AnnounceClient(conn, netip.MustParseAddr("9.9.9.9")))
		require.NoError(t, conn.Close())
		inside, err := served.Accept()
		require.NoError(t, err)
		defer inside.Close() //nolint:errcheck // only read
		address := inside.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		data, err := io.ReadAll(inside)
		require.NoError(t, err)
		require.Len(t, data, 16, "the machine must receive exactly the client's data")
		return address
	}
	for _, l := range []net.Listener{direct, relayed} {
		for _, client := range []string{"11.0.0.7", "::ffff:11.0.0.7", "203.0.113.9"} {
			require.Equal(t, netip.MustParseAddr(client).Unmap(), seen(l, client), "%s client", l.Addr().Network())
		}
		for _, client := range []string{"127.0.0.1", "10.0.0.5", "192.168.127.1", "192.168.127.2", "169.254.1.1", "0.1.2.3", "224.0.0.1", "2001:db8::1", "fd00::1", "::"} {
			got := seen(l, client)
			require.True(t, StandIns.Contains(got), "%s client %s appears as %s, want a stand-in", l.Addr().Network(), client, got)
		}
	}
	for _, private := range []string{"192.168.1.9", "100.64.0.1"} {
		require.Equal(t, private, seen(direct, private).String(), "a client in the host's own network")
		require.True(t, StandIns.Contains(seen(relayed, private)), "the relay made a client appear as %s", private)
	}
	require.Equal(t, seen(direct, "2001:db8::1"), seen(direct, "2001:db8::2"), "clients in one IPv6 network")
	require.NotEqual(t, seen(direct, "2001:db8::1"), seen(direct, "2001:db8:1::1"), "clients in two IPv6 networks")
}
