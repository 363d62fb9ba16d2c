package network

import (
	"bytes"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/waiter"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// internet is a fake ping socket. Every destination replies, except the address in the constant
// "gone".
type internet struct {
	net.PacketConn
	replies chan reply
	closed  chan struct{}
}

type reply struct {
	from    net.Addr
	message []byte
}

const gone = "192.0.2.2"

func (*internet) LocalAddr() net.Addr { return &net.UDPAddr{} }
func (i *internet) Close() error      { close(i.closed); return nil }

func (i *internet) WriteTo(request []byte, to net.Addr) (int, error) {
	if to.(*net.UDPAddr).IP.String() == gone { // Another host replies in its place.
		to = &net.UDPAddr{IP: net.IPv4(192, 0, 2, 99)}
	}
	message := header.ICMPv4(bytes.Clone(request))
	message.SetType(header.ICMPv4EchoReply)
	i.replies <- reply{to, message}
	return len(request), nil
}

func (i *internet) ReadFrom(message []byte) (int, net.Addr, error) {
	select {
	case r := <-i.replies:
		return copy(message, r.message), r.from, nil
	case <-i.closed:
		return 0, nil, net.ErrClosed
	}
}

func TestOnlyReachableAddressesAnswerAPing(t *testing.T) {
	const blocked, alive, gateway = "10.0.0.1", "192.0.2.1", "192.168.127.1"
	route := func(_ string, to netip.AddrPort) (netip.AddrPort, bool) { return to, !to.Addr().IsPrivate() }
	for want, socket := range map[string]net.PacketConn{alive: &internet{replies: make(chan reply, 10), closed: make(chan struct{})}, gateway: nil} {
		s := machine(t, Config{Route: route, Ping: socket}, nil)
		var queue waiter.Queue
		endpoint, failed := s.NewEndpoint(icmp.ProtocolNumber4, ipv4.ProtocolNumber, &queue)
		require.Nil(t, failed)
		conn := gonet.NewUDPConn(&queue, endpoint)
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(testwait.Timeout)))
		// Replies arrive in the order of the requests, and the reachable address is pinged last. A
		// wrong reply from an unreachable address would therefore arrive first.
		for _, size := range []int{56, 4000} {
			request := append([]byte{byte(header.ICMPv4Echo), 0, 0, 0, 0, 0, 0, 1}, bytes.Repeat([]byte("x"), size)...)
			for _, to := range []string{blocked, "192.168.127.9", gone, want} {
				_, err := conn.WriteTo(request, &net.UDPAddr{IP: net.ParseIP(to).To4()})
				require.NoError(t, err)
			}
			answer := make([]byte, 5000)
			n, from, err := conn.ReadFrom(answer)
			require.NoError(t, err)
			require.Equal(t, want, from.(*net.UDPAddr).IP.String())
			require.Equal(t, request[8:], answer[8:n])
		}
		require.NoError(t, conn.Close())
	}
}
