package network

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/link/channel"
	"gvisor.dev/gvisor/pkg/tcpip/link/ethernet"
	"gvisor.dev/gvisor/pkg/tcpip/network/arp"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// machine starts a Network. It returns a TCP/IP stack that is connected to the Network and
// simulates the virtual machine.
func machine(t *testing.T, c Config, dial func(ctx context.Context, network, address string) (net.Conn, error)) *stack.Stack {
	t.Helper()
	m := &Network{link: channel.New(queued, minMTU+14, "\x02\x00\x00\x00\x00\x02")}
	m.stack = stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{ipv4.NewProtocol, arp.NewProtocol},
		TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol, udp.NewProtocol, icmp.NewProtocol4},
	})
	for _, err := range []tcpip.Error{
		m.stack.CreateNIC(nic, ethernet.New(m.link)),
		m.stack.AddProtocolAddress(nic, tcpip.ProtocolAddress{
			Protocol: ipv4.ProtocolNumber, AddressWithPrefix: tcpip.AddrFrom4(guest.Network.Address.As4()).WithPrefix(),
		}, stack.AddressProperties{}),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	m.stack.SetRouteTable([]tcpip.Route{{Destination: header.IPv4EmptySubnet, Gateway: tcpip.AddrFrom4(guest.Network.Gateway.As4()), NIC: nic}})
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	n.dial = dial
	here, there := net.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 3)
	go func() { ended <- n.Run(ctx, here) }()
	go func() { ended <- m.send(ctx, there) }()
	go func() { ended <- m.receive(ctx, there) }()
	t.Cleanup(func() {
		cancel()
		m.stack.Close()
		_ = there.Close()
		for range cap(ended) {
			if err := <-ended; err != nil && !errors.Is(err, errEnded) {
				t.Error(err)
			}
		}
	})
	return m.stack
}

func full(a netip.AddrPort) tcpip.FullAddress {
	return tcpip.FullAddress{NIC: nic, Addr: tcpip.AddrFrom4(a.Addr().As4()), Port: a.Port()}
}

// echo starts a TCP and a UDP echo server, and returns their addresses.
func echo(t *testing.T) (stream, datagrams string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = l.Close(), p.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(c, c)
				_ = c.Close()
			}()
		}
	}()
	go func() {
		buffer := make([]byte, 100)
		for {
			size, from, err := p.ReadFrom(buffer)
			if err != nil {
				return
			}
			_, _ = p.WriteTo(buffer[:size], from)
		}
	}()
	return l.Addr().String(), p.LocalAddr().String()
}

// roundTrip writes a message and reads a reply of the same length.
func roundTrip(t *testing.T, c net.Conn, message string) string {
	t.Helper()
	if _, err := io.WriteString(c, message); err != nil {
		t.Fatal(err)
	}
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		if err := half.CloseWrite(); err != nil {
			t.Fatal(err)
		}
	}
	answer := make([]byte, len(message))
	if _, err := io.ReadFull(c, answer); err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

// TestNetwork checks that a machine can connect only to allowed destinations, and that a host port
// is forwarded to the machine.
func TestNetwork(t *testing.T) {
	stream, datagrams := echo(t)
	inside, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := netip.MustParseAddrPort("93.184.216.34:7")
	s := machine(t, Config{
		Route:     func(_ string, to netip.AddrPort) (netip.AddrPort, bool) { return to, to == server },
		Listeners: map[net.Listener]uint16{inside: 80}, Nameserver: func() string { return "9.9.9.9" },
	}, func(ctx context.Context, network, address string) (net.Conn, error) {
		for _, a := range []struct{ network, address, to string }{
			{"tcp", server.String(), stream}, {"udp", server.String(), datagrams}, {"udp", "9.9.9.9:53", datagrams},
		} {
			if network == a.network && address == a.address {
				return new(net.Dialer).DialContext(ctx, network, a.to)
			}
		}
		t.Errorf("unexpected connection to %s over %s", address, network)
		return nil, net.ErrClosed
	})

	c, err := gonet.DialContextTCP(t.Context(), s, full(server), ipv4.ProtocolNumber)
	if err != nil {
		t.Fatal(err)
	}
	if got := roundTrip(t, c, "stream"); got != "stream" {
		t.Errorf("TCP echo = %q, want stream", got)
	}
	_ = c.Close()
	for _, a := range []netip.AddrPort{server, netip.AddrPortFrom(guest.Network.Gateway, 53)} {
		to := full(a)
		u, err := gonet.DialUDP(s, nil, &to, ipv4.ProtocolNumber)
		if err != nil {
			t.Fatal(err)
		}
		if got := roundTrip(t, u, "datagram"); got != "datagram" {
			t.Errorf("UDP echo from %s = %q, want datagram", a, got)
		}
		_ = u.Close()
	}
	for _, refused := range []string{"10.0.0.1:22", "169.254.169.254:80", "192.168.127.1:22", "192.168.127.9:22"} {
		if c, err := gonet.DialContextTCP(t.Context(), s, full(netip.MustParseAddrPort(refused)), ipv4.ProtocolNumber); err == nil {
			_ = c.Close()
			t.Errorf("the machine connected to %s, want the connection to be refused", refused)
		}
	}

	served, err := gonet.ListenTCP(s, tcpip.FullAddress{NIC: nic, Port: 80}, ipv4.ProtocolNumber)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		c, err := served.Accept()
		if err != nil {
			return
		}
		_, _ = io.Copy(c, c)
		_ = c.Close()
	}()
	c2, err := net.Dial("tcp", inside.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if got := roundTrip(t, c2, "into the machine"); got != "into the machine" {
		t.Errorf("the forwarded port returned %q, want an echo of the message", got)
	}
	_, _ = c2.Close(), served.Close()
}
