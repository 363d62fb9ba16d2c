// Package tcpports opens the ports of TCP routes, as far as an installation allows them, and knows the state of each.
//
// Such a port belongs to the gateway instead of the host, because the requester's machine is the only address that
// outlasts a move. The market and the providers therefore need not reserve lasting ports. The cost is that the service
// does not learn the client's address.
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

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/model/compute"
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
	// claims begins with that of the deployment that has the port.
	claims []Claim
}

// Claim describes a route of either kind.
type Claim struct {
	Deployment types.UID
	// Listen is the gateway's port, or 0 for a name. Target is the guest's port.
	Listen, Target int32
	// Since is when the deployment has gained the route.
	Since time.Time
}

// Status returns false unless the last call of Reconcile has had the route with its current target.
func (p *Ports) Status(deployment types.UID, route v1alpha1.TCPRoute) (_ v1alpha1.TCPRouteStatus, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := p.ports[route.Listen]
	isOfRoute := func(c Claim) bool { return c.Deployment == deployment && c.Target == route.Port }
	switch {
	case found == nil || !slices.ContainsFunc(found.claims, isOfRoute):
		return v1alpha1.TCPRouteStatus{}, false
	case found.claims[0].Deployment != deployment:
		return refused(route.Listen, compute.ReasonPortTaken, "another deployment had it first").status, true
	}
	return found.status, true
}

// Reconcile opens the claimed ports, and closes the others. It calls serve in a new goroutine for each connection.
// If it returns true, a port may become free, so the caller must call it again later.
func (p *Ports) Reconcile(ctx context.Context, claims []Claim, serve func(listen int32, conn net.Conn)) (retry bool) {
	claims = slices.SortedStableFunc(slices.Values(claims), func(a, b Claim) int { return a.Since.Compare(b.Since) })
	p.mu.Lock()
	defer p.mu.Unlock()
	next := map[int32]*port{}
	for i, c := range claims {
		if c.Listen == 0 {
			continue
		}
		if next[c.Listen] == nil {
			next[c.Listen] = p.refusal(c, claims[:i])
		}
		if next[c.Listen] == nil {
			next[c.Listen] = p.keepOrOpen(ctx, c.Listen, serve)
			retry = retry || next[c.Listen].listener == nil
		}
		next[c.Listen].claims = append(next[c.Listen].claims, c)
	}
	for listen, old := range p.ports {
		if old.listener != nil && (next[listen] == nil || next[listen].listener == nil) {
			_ = old.listener.Close() // It has no data.
		}
	}
	p.ports = next
	return retry
}

// Close closes all ports, and waits until every call of serve has returned.
func (p *Ports) Close() {
	p.Reconcile(context.Background(), nil, nil)
	p.accepting.Wait()
}

func refused(listen int32, reason, message string) *port {
	return &port{status: v1alpha1.TCPRouteStatus{Listen: listen, Reason: reason, Message: message}}
}

// refusal returns nil if the gateway may open the port of a claim.
func (p *Ports) refusal(c Claim, earlier []Claim) *port {
	has := func(r Range) bool { return r.has(c.Listen) }
	switch {
	case len(p.Allowed) == 0:
		return refused(c.Listen, compute.ReasonPortNotAllowed, "the installation allows no ports until its operator lists them in --gateway-tcp-ports")
	case !slices.ContainsFunc(p.Allowed, has):
		return refused(c.Listen, compute.ReasonPortNotAllowed, "it is outside the allowed ports "+describe(p.Allowed))
	case slices.ContainsFunc(p.Reserved, has):
		return refused(c.Listen, compute.ReasonPortNotAllowed, "the installation and its guests use the ports "+describe(p.Reserved))
	case !p.LocalGuests:
		return nil
	case c.Listen == c.Target || slices.ContainsFunc(earlier, func(e Claim) bool { return e.Target == c.Listen }):
		return refused(c.Listen, compute.ReasonPortTaken, "local guests share this machine's ports, and a guest's service needs this one")
	case slices.ContainsFunc(earlier, func(e Claim) bool { return e.Listen == c.Target }):
		return refused(c.Listen, compute.ReasonPortNotAllowed, fmt.Sprintf("local guests share this machine's ports, so port %d is the gateway's, and not a service's", c.Target))
	}
	return nil
}

// keepOrOpen returns the next state of an allowed port, without its claims. The caller holds the lock.
func (p *Ports) keepOrOpen(ctx context.Context, listen int32, serve func(int32, net.Conn)) *port {
	if current := p.ports[listen]; current != nil && current.listener != nil {
		return &port{status: current.status, listener: current.listener}
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(p.Address, strconv.Itoa(int(listen))))
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return refused(listen, compute.ReasonPortTaken, fmt.Sprintf("a program on the gateway's machine already uses it, as `sudo ss -ltnp sport = %d` shows", listen))
	case errors.Is(err, fs.ErrPermission):
		return refused(listen, compute.ReasonPortNotAllowed, "the gateway's user may not listen at it")
	case err != nil:
		return refused(listen, compute.ReasonPortNotAllowed, err.Error())
	}
	opened := &port{listener: listener, status: v1alpha1.TCPRouteStatus{Listen: listen, Reason: compute.ReasonListening, Message: p.Caveat}}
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
