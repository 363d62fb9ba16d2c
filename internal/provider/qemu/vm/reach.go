package vm

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
)

// reach tells whether the machine may connect to an address: a public one, but not the
// host's own, where other guests and the host's services listen; or one that Reach has.
func (m *Machine) reach(a netip.Addr) bool {
	for _, p := range m.Reach {
		if p.Contains(a) {
			return true
		}
	}
	return publicaddr.Is(a) && !ofThisHost(a)
}

// ofThisHost is true, too, where that can't be found out.
func ofThisHost(a netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	for _, o := range own {
		if p, err := netip.ParsePrefix(o.String()); err != nil || p.Addr().Unmap() == a {
			return true
		}
	}
	return err != nil
}

// listen at the ports of the host.
func (m *Machine) listen(ctx context.Context) (map[net.Listener]uint16, error) {
	out := map[net.Listener]uint16{}
	for _, p := range m.Ports {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", p.Host.String())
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

// nameserver is the host's first; "": it has none.
func nameserver() string {
	f, err := os.Open("/etc/resolv.conf")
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
