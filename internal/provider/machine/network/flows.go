package network

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"

	"socialweb.computer/infra-apiserver/internal/guest"
)

const (
	dialTimeout = 30 * time.Second
	// drainTime is how long one direction of a connection is still relayed after the other has failed.
	drainTime = 5 * time.Second
)

// target returns the address to dial for a destination that the machine wants to reach. It returns
// "" if the destination is not allowed.
func (n *Network) target(protocol string, id stack.TransportEndpointID) string {
	to := netip.AddrPortFrom(netip.AddrFrom4(id.LocalAddress.As4()), id.LocalPort)
	if to == netip.AddrPortFrom(guest.Network.Gateway, 53) && n.config.Nameserver != nil {
		if server := n.config.Nameserver(); server != "" {
			return net.JoinHostPort(server, "53")
		}
	}
	if to, ok := n.config.Route(protocol, to); ok {
		return to.String()
	}
	return ""
}

// newSlots returns a semaphore that enforces Config.Connections.
func (n *Network) newSlots() *semaphore.Weighted {
	return semaphore.NewWeighted(cmp.Or(int64(n.config.Connections), math.MaxInt64))
}

// connect relays or refuses an outbound connection. It runs in its own goroutine.
func (n *Network) connect(r *tcp.ForwarderRequest) {
	target := n.target("tcp", r.ID())
	if target == "" || !n.outbound.TryAcquire(1) {
		r.Complete(true)
		return
	}
	defer n.outbound.Release(1)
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
}

// forward accepts connections on a port of the host and relays them to a port of the machine.
func (n *Network) forward(ctx context.Context, l net.Listener, port uint16) error {
	// Each port has its own limit, so that a busy service does not block SSH. Further clients wait in the
	// listener's backlog.
	for slots := n.newSlots(); slots.Acquire(ctx, 1) == nil; {
		here, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil { // The error may be temporary, such as too many open files.
			slots.Release(1)
			select {
			case <-time.After(100 * time.Millisecond):
				continue
			case <-ctx.Done():
				return nil
			}
		}
		go func() {
			defer slots.Release(1)
			there, err := n.dialMachine(ctx, here, port)
			if err != nil {
				_ = here.Close() // nothing was written
				return
			}
			relay(here, there)
		}()
	}
	return nil
}

// dialMachine connects to a port of the machine on behalf of an inbound connection. The source
// address of the new connection represents the inbound connection's client.
func (n *Network) dialMachine(ctx context.Context, inbound net.Conn, port uint16) (net.Conn, error) {
	client, err := clientOf(inbound)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	from := tcpip.FullAddress{NIC: nic, Addr: tcpip.AddrFrom4(client.As4())}
	machine := tcpip.FullAddress{NIC: nic, Addr: tcpip.AddrFrom4(guest.Network.Address.As4()), Port: port}
	return gonet.DialTCPWithBind(ctx, n.stack, from, machine, ipv4.ProtocolNumber)
}

// relay copies data between two connections until both directions are closed.
func relay(a, b net.Conn) {
	var flows sync.WaitGroup
	flow := func(from, to net.Conn) {
		_, err := io.Copy(to, from)
		if half, ok := to.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
		if err != nil { // a peer that never closes its side must not hold the slot of a broken connection
			_ = to.SetReadDeadline(time.Now().Add(drainTime))
		}
	}
	flows.Go(func() { flow(a, b) })
	flows.Go(func() { flow(b, a) })
	flows.Wait()
	_, _ = a.Close(), b.Close()
}
