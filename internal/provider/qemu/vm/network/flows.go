package network

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"

	"socialweb.computer/infra-apiserver/internal/guest"
)

const (
	dialTimeout = 30 * time.Second
	// idle is how long a flow of datagrams lasts in which nothing comes.
	idle = 2 * time.Minute
)

// target of a connection that the machine makes; "": it may not.
func (n *Network) target(id stack.TransportEndpointID) string {
	to := netip.AddrFrom4(id.LocalAddress.As4())
	switch {
	case to == guest.Network.Gateway && id.LocalPort == 53 && n.config.Nameserver != "":
		return net.JoinHostPort(n.config.Nameserver, "53")
	case guest.Network.Prefix.Contains(to) || !n.config.Reach(to):
		return ""
	}
	return netip.AddrPortFrom(to, id.LocalPort).String()
}

// connect the machine to where it wants, or refuse it.
func (n *Network) connect(r *tcp.ForwarderRequest) {
	target := n.target(r.ID())
	if target == "" {
		r.Complete(true)
		return
	}
	go func() {
		there, err := n.dial(context.Background(), "tcp", target)
		if err != nil {
			r.Complete(true)
			return
		}
		var queue waiter.Queue
		endpoint, failed := r.CreateEndpoint(&queue)
		r.Complete(failed != nil)
		if failed != nil {
			_ = there.Close() // nothing was written
			return
		}
		relay(gonet.NewTCPConn(&queue, endpoint), there)
	}()
}

// exchange datagrams of the machine, from one of its ports to one target.
func (n *Network) exchange(r *udp.ForwarderRequest) {
	target := n.target(r.ID())
	if target == "" {
		return
	}
	var queue waiter.Queue
	endpoint, failed := r.CreateEndpoint(&queue)
	if failed != nil {
		return
	}
	here := gonet.NewUDPConn(&queue, endpoint)
	go func() {
		there, err := n.dial(context.Background(), "udp", target)
		if err != nil {
			_ = here.Close()
			return
		}
		var flows sync.WaitGroup
		flows.Go(func() { datagrams(here, there) })
		flows.Go(func() { datagrams(there, here) })
		flows.Wait()
	}()
}

// datagrams go from one to the other until nothing has come for a while.
func datagrams(from, to net.Conn) {
	defer from.Close() //nolint:errcheck // datagrams are gone once they are written
	defer to.Close()   //nolint:errcheck // likewise
	buffer := make([]byte, maxFrame)
	for {
		if err := from.SetReadDeadline(time.Now().Add(idle)); err != nil {
			return
		}
		size, err := from.Read(buffer)
		if err != nil {
			return
		}
		if _, err := to.Write(buffer[:size]); err != nil {
			return
		}
	}
}

// forward what comes to a port of the host to one of the machine's.
func (n *Network) forward(ctx context.Context, l net.Listener, port uint16) error {
	machine := tcpip.FullAddress{NIC: nic, Addr: tcpip.AddrFrom4(guest.Network.Address.As4()), Port: port}
	for {
		here, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil { // too many open files, for instance: the next one may do better
			select {
			case <-time.After(100 * time.Millisecond):
				continue
			case <-ctx.Done():
				return nil
			}
		}
		go func() {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			there, err := gonet.DialContextTCP(ctx, n.stack, machine, ipv4.ProtocolNumber)
			if err != nil {
				_ = here.Close() // nothing was written
				return
			}
			relay(here, there)
		}()
	}
}

// relay bytes both ways until both have ended.
func relay(a, b net.Conn) {
	var flows sync.WaitGroup
	flow := func(from, to net.Conn) {
		_, _ = io.Copy(to, from) // an error ends the flow, as the end does
		if half, ok := to.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
	}
	flows.Go(func() { flow(a, b) })
	flows.Go(func() { flow(b, a) })
	flows.Wait()
	_, _ = a.Close(), b.Close()
}
