package machine

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/machine/network"
	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
)

// OpenNetwork opens the listeners for the machine's ports, and returns the machine's network.
func (m *Spec) OpenNetwork(ctx context.Context, c *Config) (*network.Network, error) {
	p := &policy{reach: m.Reach, blocked: c.Limits.BlockedPorts, own: ofThisHost, local: localAddress}
	if c.Denied != "" {
		denied, err := openDenied(c.Denied)
		if err != nil {
			return nil, err
		}
		p.denied = denied.current
	}
	if c.Published != "" && len(m.Ports) > 0 {
		var err error
		if p.published, err = openShared(c.Published); err != nil {
			return nil, err
		}
		p.host = m.Ports[0].Host.Addr()
	}
	ports := m.Ports
	if m.Pooled { // Even an image with a built-in password must accept no login.
		ports = nil
	}
	listeners, err := Listen(ctx, ports)
	if err != nil {
		return nil, err
	}
	ping, err := network.OpenPingSocket()
	if err != nil {
		_, _ = fmt.Fprintf(c.Log, "the machine cannot ping other hosts: add this user's group to net.ipv4.ping_group_range (%v)\n", err)
	}
	return network.New(network.Config{
		Route: p.route, Nameserver: func() string { return nameserver("/etc/resolv.conf") },
		Listeners: listeners, Ping: ping, Connections: c.Limits.Connections, Bandwidth: c.Limits.Bandwidth,
	})
}

// openShared opens a directory that all machines use. It sets the directory's mode so that the
// machine's user can look up files in it.
func openShared(dir string) (*os.Root, error) {
	if err := os.Chmod(dir, 0o711); err != nil { //nolint:gosec // the directory contains no secrets
		return nil, err
	}
	return os.OpenRoot(dir)
}

// policy decides where a machine may connect to.
type policy struct {
	reach   []netip.Prefix
	blocked []uint16
	// denied returns the host's current deny list. It may be nil.
	denied func() *Denied
	// own reports whether an address belongs to the host.
	own func(netip.Addr) bool
	// local returns an address of the host other than loopback, or the zero value.
	local func() netip.Addr
	// published is a directory that has one file for each host port that is forwarded to a guest.
	// It may be nil.
	published *os.Root
	host      netip.Addr
}

// route implements network.Config.Route. A machine can connect to the published ports of guests, to the host's
// gateway, to the networks in Reach, and to public addresses that do not lead to the host. Denied networks take precedence.
func (p *policy) route(protocol string, to netip.AddrPort) (netip.AddrPort, bool) {
	a, denied := to.Addr(), &Denied{}
	if p.denied != nil {
		denied = p.denied()
	}
	contains := func(n netip.Prefix) bool { return n.Contains(a) }
	if slices.ContainsFunc(denied.Networks, contains) {
		return to, false
	}
	if target, ok := p.toGuest(to); ok && protocol == "tcp" {
		return target, true
	}
	switch toGateway := protocol == "tcp" && slices.Contains(denied.GatewayPorts, to.Port()); {
	case guest.Network.Prefix.Contains(a):
		return to, false
	case slices.ContainsFunc(p.reach, contains):
		return to, true
	case toGateway && p.own(a):
		return to, !a.IsLoopback()
	case toGateway && slices.Contains(denied.Advertised, a):
		// From the inside, a router may answer at that port itself. A service can trust loopback, so the target is another address.
		local := p.local()
		return netip.AddrPortFrom(local, to.Port()), local.IsValid()
	case denied.leadsToHost(a) && (protocol != "tcp" || !p.leadsToGuest(denied, to)):
		return to, false
	}
	return to, publicaddr.Is(a) && !slices.Contains(p.blocked, to.Port()) && !p.own(a)
}

// leadsToGuest reports whether the host's router or relay forwards a TCP destination to a guest.
func (p *policy) leadsToGuest(d *Denied, to netip.AddrPort) bool {
	shared := int(to.Port()) >= max(d.SharedPorts[0], 1) && int(to.Port()) <= d.SharedPorts[1]
	return slices.Contains(d.Advertised, to.Addr()) && (shared || p.isPublished(to.Port()))
}

// toGuest reports whether the destination is a guest's published port, and returns the address to
// dial. A machine cannot reach the host's loopback address directly. If the ports are published on
// that address, the machine connects to the gateway's address instead.
func (p *policy) toGuest(to netip.AddrPort) (netip.AddrPort, bool) {
	if !p.isPublished(to.Port()) {
		return to, false
	}
	switch a := to.Addr(); {
	case p.host.IsLoopback():
		return netip.AddrPortFrom(p.host, to.Port()), a == guest.Network.Gateway
	case p.host.IsUnspecified():
		return to, p.own(a)
	default:
		return to, a == p.host
	}
}

// isPublished reports whether a port of the host leads to a guest.
func (p *policy) isPublished(port uint16) bool {
	if p.published == nil {
		return false
	}
	_, err := p.published.Lstat(strconv.Itoa(int(port)))
	return err == nil
}

// ofThisHost reports whether an address belongs to the host. If the interfaces cannot be listed, it
// assumes that every public address belongs to the host.
func ofThisHost(a netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return publicaddr.Is(a)
	}
	return slices.ContainsFunc(own, func(o net.Addr) bool {
		p, err := netip.ParsePrefix(o.String())
		return err == nil && p.Addr().Unmap() == a
	})
}

// localAddress returns the first IPv4 address of the host other than loopback, or the zero value.
func localAddress() netip.Addr {
	own, _ := net.InterfaceAddrs() // there is none then
	for _, o := range own {
		if p, err := netip.ParsePrefix(o.String()); err == nil && p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// Listen opens the machine's ports on the host, and maps each listener to its port in the machine.
func Listen(ctx context.Context, ports []Port) (map[net.Listener]uint16, error) {
	out := map[net.Listener]uint16{}
	for _, p := range ports {
		// Open the Unix socket before the TCP port. If DialFor found only the TCP port, it would
		// fall back to a plain connection, which does not pass on the client's address.
		l, err := (&net.ListenConfig{}).Listen(ctx, "unix", clientSocket(p.Host.String()))
		if err == nil {
			out[trustedListener{l}] = p.Machine
			l, err = (&net.ListenConfig{}).Listen(ctx, "tcp", p.Host.String())
		}
		if err != nil {
			for l := range out {
				_ = l.Close()
			}
			return nil, fmt.Errorf("port %d of the machine: %w", p.Machine, err)
		}
		out[l] = p.Machine
	}
	return out, nil
}

// nameserver returns the first name server in a resolv.conf, or "" if it has none.
func nameserver(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // only read
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if fields := strings.Fields(lines.Text()); len(fields) > 1 && fields[0] == "nameserver" {
			return fields[1]
		}
	}
	return ""
}
