// Package tcpports opens the ports of TCP routes, as far as an installation allows them, and knows the state of each.
package tcpports

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/model/tcproute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// acceptDelay is the pause after a failure to accept a connection, such as a lack of file descriptors.
const acceptDelay = 100 * time.Millisecond

// Unprivileged has the ports that an installation on one machine allows.
var Unprivileged = Range{1024, 65535}

// Ports has the listeners. The zero value allows no port. Set its fields before its first use, after which it is safe for concurrent use.
type Ports struct {
	// Address is an IP address or a name of this machine. If it is empty, the ports open at all addresses.
	Address string
	// A port must be in Allowed, and not in Reserved, which has the ports of the installation and of its providers.
	Allowed, Reserved []Range
	// LocalGuests is true if guests share this machine's ports. The gateway must not take one from a service, and then connect to itself.
	LocalGuests bool
	// Caveat says who cannot reach an open port. It can be empty.
	Caveat string

	accepting sync.WaitGroup
	mu        sync.Mutex
	ports     map[int32]*port
}

type port struct {
	status v1alpha1.TCPRouteStatus
	// listener is nil unless the port is open.
	listener net.Listener
}

// Claims describes the routes of all deployments.
type Claims struct {
	// Listen has the gateway's ports, and Targets has the guests' ports to which any route leads.
	Listen, Targets []int32
}

// Status returns false if no deployment had claimed the port at the last call of Reconcile.
func (p *Ports) Status(listen int32) (_ v1alpha1.TCPRouteStatus, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found := p.ports[listen]; found != nil {
		return found.status, true
	}
	return v1alpha1.TCPRouteStatus{}, false
}

// Reconcile opens the claimed ports, and closes the others. It calls serve in a new goroutine for each connection.
// If it returns true, a port may become free, so the caller must call it again later.
func (p *Ports) Reconcile(ctx context.Context, claims Claims, serve func(listen int32, conn net.Conn)) (retry bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := map[int32]*port{}
	for _, listen := range claims.Listen {
		reason, message := p.refusal(listen, claims.Targets)
		switch current := p.ports[listen]; {
		case reason != "":
			next[listen] = refused(listen, reason, message)
		case next[listen] != nil:
		case current != nil && current.listener != nil:
			next[listen] = current
		default:
			next[listen] = p.open(ctx, listen, serve)
			retry = retry || next[listen].listener == nil
		}
	}
	for listen, old := range p.ports {
		if old.listener != nil && next[listen] != old {
			_ = old.listener.Close() // It has no data.
		}
	}
	p.ports = next
	return retry
}

// Close closes all ports, and waits until every call of serve has returned.
func (p *Ports) Close() {
	p.Reconcile(context.Background(), Claims{}, nil)
	p.accepting.Wait()
}

func refused(listen int32, reason, message string) *port {
	return &port{status: v1alpha1.TCPRouteStatus{Listen: listen, Reason: reason, Message: message}}
}

// refusal returns an empty reason if the gateway may open a port.
func (p *Ports) refusal(listen int32, targets []int32) (reason, message string) {
	has := func(r Range) bool { return r.has(listen) }
	switch {
	case len(p.Allowed) == 0:
		return tcproute.ReasonNotAllowed, "the installation allows no ports until its operator lists them in --gateway-tcp-ports"
	case !slices.ContainsFunc(p.Allowed, has):
		return tcproute.ReasonNotAllowed, "the installation allows only the ports " + describe(p.Allowed)
	case slices.ContainsFunc(p.Reserved, has):
		return tcproute.ReasonNotAllowed, "the installation and its guests use the ports " + describe(p.Reserved)
	case p.LocalGuests && slices.Contains(targets, listen):
		return tcproute.ReasonTaken, "local guests share this machine's ports, and a route leads to a service at that one"
	}
	return "", ""
}

func (p *Ports) open(ctx context.Context, listen int32, serve func(int32, net.Conn)) *port {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(p.Address, strconv.Itoa(int(listen))))
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return refused(listen, tcproute.ReasonTaken, fmt.Sprintf("another program on the gateway's machine uses it, which `sudo ss -ltnp sport = %d` shows", listen))
	case errors.Is(err, fs.ErrPermission):
		return refused(listen, tcproute.ReasonNotAllowed, "the gateway's user may not listen at it")
	case err != nil:
		return refused(listen, tcproute.ReasonNotAllowed, err.Error())
	}
	opened := &port{listener: listener, status: v1alpha1.TCPRouteStatus{Listen: listen, Reason: tcproute.ReasonListening, Message: p.Caveat}}
	if address := listener.Addr().(*net.TCPAddr).IP; !address.IsUnspecified() {
		opened.status.Address = address.String()
	}
	p.accepting.Go(func() { p.accept(listener, listen, serve) })
	return opened
}

func (p *Ports) accept(listener net.Listener, listen int32, serve func(int32, net.Conn)) {
	for {
		conn, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(acceptDelay)
		default:
			p.accepting.Go(func() { serve(listen, conn) })
		}
	}
}
