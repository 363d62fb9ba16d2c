// Package network provides the network of one machine. It uses a user-space TCP/IP stack,
// so it requires no privileges on the host. The machine has one address and a gateway. It can
// connect to any destination that is reachable from the host and allowed by Config.Route.
package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
	"gvisor.dev/gvisor/pkg/tcpip"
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

const (
	nic = 1
	// gatewayMAC is the locally administered MAC address of the gateway.
	gatewayMAC = "\x02\x00\x00\x00\x00\x01"
	// queued is the maximum number of frames that can wait for the machine to read them.
	queued = 1024
	// minMTU is the MTU of Ethernet. maxMTU is close to the largest IPv4 packet.
	minMTU, maxMTU = 1500, 65520
)

// MTU returns the link's MTU for the given Config.Bandwidth. Large frames save CPU time in the
// machine, in QEMU and in this process. They are safe to use, because they never leave the host. If
// the bandwidth is low, the MTU is reduced so that sending one frame takes at most 10 milliseconds.
func MTU(bandwidth int64) int {
	if bandwidth == 0 {
		return maxMTU
	}
	return int(min(max(bandwidth/100, minMTU), maxMTU))
}

// Config configures a Network.
type Config struct {
	// Route returns the address to dial for a destination, and whether the machine may connect to it.
	// The protocol is tcp, udp or icmp.
	Route func(protocol string, to netip.AddrPort) (netip.AddrPort, bool)
	// Nameserver is called for each DNS flow that the machine opens to its gateway. It returns the address that
	// receives the queries, regardless of Route. If it is nil or returns "", the gateway does not resolve names.
	Nameserver func() string
	// Listeners maps each listener on the host to a port of the machine. The listener's connections
	// are forwarded to that port. The machine sees the address of each client. A connection to a
	// Unix listener must start with [AnnounceClient].
	Listeners map[net.Listener]uint16
	// Ping is the socket through which the machine's echo requests are sent. Run closes it. If Ping
	// is nil, only the gateway replies to echo requests.
	Ping net.PacketConn
	// Connections is the maximum number of outbound TCP connections. It is also the maximum number
	// of inbound connections for each listener. The maximum number of UDP flows is a quarter of
	// this value. Zero means no limit.
	Connections int
	// Bandwidth limits each direction, in bytes per second. Zero means no limit.
	Bandwidth int64
}

// Network is the network of one machine.
type Network struct {
	config Config
	stack  *stack.Stack
	link   *channel.Endpoint
	dial   func(ctx context.Context, network, address string) (net.Conn, error)

	outbound *semaphore.Weighted
	flows    flowTable
	newFlows *rate.Limiter
	pings    *pings // nil without Config.Ping

	added chan forwarding // listeners from Forward
	ended chan struct{}   // closed when Run no longer accepts listeners
}

// forwarding is a listener on the host, and the port of the machine to which its connections are
// forwarded.
type forwarding struct {
	listener net.Listener
	port     uint16
}

// New creates a Network. The Network's resources are released when Run returns.
func New(c Config) (*Network, error) {
	n := &Network{config: c, link: channel.New(queued, uint32(MTU(c.Bandwidth)+header.EthernetMinimumSize), gatewayMAC), dial: (&net.Dialer{Timeout: dialTimeout}).DialContext}
	n.outbound, n.added, n.ended = n.newSlots(), make(chan forwarding), make(chan struct{})
	n.pings, n.newFlows = newPings(c.Ping), flowRate(c.Connections)
	n.flows = flowTable{limit: (c.Connections + 3) / 4, idle: idle, open: map[*flow]struct{}{}}
	n.stack = stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{ipv4.NewProtocol, arp.NewProtocol},
		TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol, udp.NewProtocol, icmp.NewProtocol4},
	})
	// Checksums need no verification, because the link is a socket, which cannot corrupt a frame.
	// Segmentation offload lets TCP pass many frames at once.
	n.link.LinkEPCapabilities, n.link.SupportedGSOKind = stack.CapabilityRXChecksumOffload, stack.GVisorGSOSupported
	gateway := guest.Network.Gateway
	// The machine sends all traffic through the gateway, so this stack must answer for every destination address.
	errs := []tcpip.Error{
		n.stack.CreateNIC(nic, ethernet.New(n.link)),
		n.stack.AddProtocolAddress(nic, tcpip.ProtocolAddress{
			Protocol: ipv4.ProtocolNumber, AddressWithPrefix: tcpip.AddrFrom4(gateway.As4()).WithPrefix(),
		}, stack.AddressProperties{}),
		n.stack.SetPromiscuousMode(nic, true),
		n.stack.SetSpoofing(nic, true),
	}
	for _, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("virtual machine network: %s", err)
		}
	}
	subnet, err := tcpip.NewSubnet(tcpip.AddrFrom4(guest.Network.Prefix.Masked().Addr().As4()), tcpip.MaskFromBytes(net.CIDRMask(guest.Network.Prefix.Bits(), 32)))
	if err != nil {
		return nil, err
	}
	n.stack.SetRouteTable([]tcpip.Route{{Destination: subnet, NIC: nic}})
	n.stack.SetTransportProtocolHandler(tcp.ProtocolNumber, tcp.NewForwarder(n.stack, 0, queued, n.connect).HandlePacket)
	n.stack.SetTransportProtocolHandler(udp.ProtocolNumber, udp.NewForwarder(n.stack, n.exchange).HandlePacket)
	return n, nil
}

// Run serves the machine over the given connection to QEMU or to a tap device, until the connection is
// closed or ctx is canceled.
func (n *Network) Run(ctx context.Context, wire io.ReadWriteCloser) error {
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { _ = wire.Close() }) // Closing the connection interrupts pending reads.
	g.Go(func() error { return n.receive(ctx, wire) })
	g.Go(func() error { return n.send(ctx, wire) })
	if n.pings != nil {
		context.AfterFunc(ctx, func() { _ = n.pings.conn.Close() })
		g.Go(func() error { n.answerPings(); return nil })
	}
	forward := func(l net.Listener, port uint16) {
		context.AfterFunc(ctx, func() { _ = l.Close() })
		g.Go(func() error { return n.forward(ctx, l, port) })
	}
	for l, port := range n.config.Listeners {
		forward(l, port)
	}
	for ctx.Err() == nil {
		select {
		case f := <-n.added:
			forward(f.listener, f.port)
		case <-ctx.Done():
		}
	}
	close(n.ended)
	err := g.Wait()
	n.flows.closeAll()
	n.stack.Close()
	if errors.Is(err, errEnded) {
		return nil
	}
	return err
}

// Forward adds an entry to Config.Listeners. It blocks until Run has started. The Network closes the listener.
func (n *Network) Forward(l net.Listener, port uint16) {
	select {
	case n.added <- forwarding{l, port}:
	case <-n.ended:
		_ = l.Close() // it has no connections
	}
}

// errEnded means that the connection to the machine is closed.
var errEnded = errors.New("the virtual machine has stopped")
