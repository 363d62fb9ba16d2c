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

// ErrAddressRefused: the PDS's address is private or loopback and that is not
// allowed.
var ErrAddressRefused = errors.New("address refused")

// Dialer opens TCP connections to PDSes.
type Dialer interface {
	// DialContext connects to address, "host:port".
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// NewDialer makes a dialer. Unless allowPrivate, it connects to public unicast
// addresses alone: PDS hosts come from tenants, and a name may resolve to
// anything. The check is made on the very address that is dialled, after
// resolution, so a name that resolves differently the second time gains nothing.
func NewDialer(allowPrivate bool) Dialer {
	d := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 30 * time.Second}
	if !allowPrivate {
		d.Control = refusePrivate
	}
	return d
}

// refusePrivate is a net.Dialer.Control: address is the resolved IP and port.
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
