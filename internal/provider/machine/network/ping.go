package network

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"

	"golang.org/x/net/icmp"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// maxPings is the number of echo requests that can wait for a reply. A further request replaces the oldest.
const maxPings = 256

// OpenPingSocket returns a socket for Config.Ping. The process must run as root, or belong to a
// group in net.ipv4.ping_group_range.
func OpenPingSocket() (net.PacketConn, error) {
	conn, err := icmp.ListenPacket("udp4", "0.0.0.0")
	if err == nil {
		return conn, nil
	}
	raw, rawErr := icmp.ListenPacket("ip4:icmp", "0.0.0.0")
	if rawErr != nil {
		return nil, errors.Join(err, rawErr)
	}
	return raw, nil
}

// pings holds back the machine's echo requests. Otherwise the TCP/IP stack would answer
// every request itself, even for an unreachable address. The host sends a copy of each request to
// the destination. The stack receives the original request only after the destination has replied.
type pings struct {
	conn net.PacketConn
	// ident identifies this machine's replies on a raw socket. On a datagram socket, the kernel
	// filters the replies.
	ident uint16
	raw   bool

	mu       sync.Mutex
	sequence uint16
	waiting  [maxPings]ping
}

// ping is an echo request that waits for its reply.
type ping struct {
	to       netip.Addr
	sequence uint16
	frame    []byte
}

func newPings(conn net.PacketConn) *pings {
	if conn == nil {
		return nil
	}
	_, raw := conn.LocalAddr().(*net.IPAddr)
	return &pings{conn: conn, ident: uint16(rand.Uint32()), raw: raw}
}

// holdPing reports whether a frame is an echo request that the stack must not answer yet. It also
// forwards such a request if the destination is allowed.
func (n *Network) holdPing(frame []byte) bool {
	if len(frame) < header.EthernetMinimumSize || header.Ethernet(frame).Type() != header.IPv4ProtocolNumber {
		return false
	}
	ip := header.IPv4(frame[header.EthernetMinimumSize:])
	if !ip.IsValid(len(ip)) || ip.TransportProtocol() != header.ICMPv4ProtocolNumber || ip.FragmentOffset() != 0 {
		return false
	}
	request, to := header.ICMPv4(ip.Payload()), netip.AddrFrom4([4]byte(ip.DestinationAddressSlice()))
	if len(request) < header.ICMPv4MinimumSize || request.Type() != header.ICMPv4Echo || to == guest.Network.Gateway {
		return false
	}
	if n.pings != nil {
		if target, ok := n.config.Route("icmp", netip.AddrPortFrom(to, 0)); ok {
			n.pings.send(target.Addr(), request, frame)
		}
	}
	return true
}

// send sends a copy of an echo request, and stores the original frame until the reply arrives.
func (p *pings) send(to netip.Addr, request header.ICMPv4, frame []byte) {
	request = bytes.Clone(request)
	p.mu.Lock()
	p.sequence++
	p.waiting[p.sequence%maxPings] = ping{to: to, sequence: p.sequence, frame: bytes.Clone(frame)}
	request.SetSequence(p.sequence)
	p.mu.Unlock()
	request.SetCode(0)
	request.SetIdent(p.ident)
	request.SetChecksum(0)
	request.SetChecksum(^checksum.Checksum(request, 0))
	var address net.Addr = &net.UDPAddr{IP: to.AsSlice()}
	if p.raw {
		address = &net.IPAddr{IP: to.AsSlice()}
	}
	_, _ = p.conn.WriteTo(request, address) // an unreachable destination does not reply
}

// answered returns the stored frame of the echo request to which a reply belongs, or nil if there
// is no such request.
func (p *pings) answered(from net.Addr, reply header.ICMPv4) []byte {
	if len(reply) < header.ICMPv4MinimumSize || reply.Type() != header.ICMPv4EchoReply || p.raw && reply.Ident() != p.ident {
		return nil
	}
	var sender net.IP
	switch from := from.(type) {
	case *net.UDPAddr:
		sender = from.IP
	case *net.IPAddr:
		sender = from.IP
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	request := &p.waiting[reply.Sequence()%maxPings]
	if request.sequence != reply.Sequence() || !sender.Equal(request.to.AsSlice()) {
		return nil
	}
	frame := request.frame
	*request = ping{}
	return frame
}

// answerPings reads echo replies until the socket is closed. For each reply, it passes the stored
// request to the stack, which answers the machine.
func (n *Network) answerPings() {
	for message := make([]byte, maxFrame); ; {
		size, from, err := n.pings.conn.ReadFrom(message)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // The socket reports an ICMP error once.
			continue
		}
		if frame := n.pings.answered(from, message[:size]); frame != nil {
			n.inject(buffer.NewViewWithData(frame))
		}
	}
}
