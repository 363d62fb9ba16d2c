package machinehost

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// findProgram returns the path of a helper. It searches next to the guest agent, next to this
// binary and on the PATH.
func findProgram(name, agent string) (string, error) {
	if path, err := exec.LookPath(filepath.Join(filepath.Dir(agent), name)); err == nil {
		return path, nil
	}
	return supervisor.FindProgram(name)
}

// ParseReach parses the networks for Config.Reach. If a value is invalid, the error message starts
// with that value.
func ParseReach(networks []string) ([]netip.Prefix, error) {
	var out []netip.Prefix
	for _, text := range networks {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("%q: must be a CIDR, such as 10.1.0.0/16", text)
		}
		out = append(out, p)
	}
	return out, nil
}

// CheckSource returns an error if source is not a valid reference to an image. It downloads nothing.
func CheckSource(source string) error {
	_, err := parseImage(source)
	return err
}

// ParseDeny parses the networks and single addresses for Config.Deny. If a value is invalid, the
// error message starts with that value.
func ParseDeny(destinations []string) ([]netip.Prefix, error) {
	var out []netip.Prefix
	for _, text := range destinations {
		p, err := netip.ParsePrefix(text)
		if address, addressErr := netip.ParseAddr(text); addressErr == nil {
			p, err = address.Prefix(address.BitLen())
		}
		if err != nil || !p.Addr().Is4() {
			return nil, fmt.Errorf("%q: must be an IPv4 address or CIDR, such as 203.0.113.7 or 203.0.113.0/24", text)
		}
		out = append(out, p)
	}
	return out, nil
}

// Dialer returns a function that connects to a guest's port on behalf of a remote client. The guest
// sees the client's address as the source. The argument firstUID is Config.FirstUID.
func Dialer(firstUID int) func(ctx context.Context, address string, client netip.Addr) (net.Conn, error) {
	return func(ctx context.Context, address string, client netip.Addr) (net.Conn, error) {
		return machine.DialFor(ctx, address, client, firstUID)
	}
}
