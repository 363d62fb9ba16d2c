package pdsnet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
)

// ErrAddressRefused means that the PDS has a private or loopback address, and such addresses are
// not allowed.
var ErrAddressRefused = errors.New("address refused")

// Dialer opens TCP connections to PDSes.
type Dialer interface {
	// DialContext connects to address, "host:port".
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// NewDialer returns a dialer. Unless allowPrivate is true, the dialer connects only to public
// unicast addresses. Without this check, a tenant could reach the server's private network by
// choosing a PDS host name that resolves to a private address. The dialer checks the address that
// it actually dials, so DNS rebinding cannot bypass the check.
func NewDialer(allowPrivate bool) Dialer {
	d := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 30 * time.Second}
	if !allowPrivate {
		d.Control = refusePrivate
	}
	return d
}

// refusePrivate implements net.Dialer.Control, which receives the resolved IP address and port.
func refusePrivate(_, address string, _ syscall.RawConn) error {
	ap, err := netip.ParseAddrPort(address)
	if err != nil {
		return fmt.Errorf("%w: %s", ErrAddressRefused, address)
	}
	if !publicaddr.Is(ap.Addr()) {
		return fmt.Errorf("%w: %s is not a public address", ErrAddressRefused, ap.Addr())
	}
	return nil
}
