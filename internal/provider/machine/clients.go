package machine

import (
	"context"
	"errors"
	"math"
	"net"
	"net/netip"
	"os"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/provider/machine/network"
)

// clientSocket returns the name of the Unix socket for a forwarded TCP address. A proxy uses this
// socket instead of the TCP port, so that it can also send the client's address. The socket is in
// the abstract namespace. Like a TCP port, it requires no disk space and disappears with its
// process.
func clientSocket(address string) string { return "@infra-vm/" + address }

// trustedListener accepts connections only from root and from the user of this process.
type trustedListener struct{ net.Listener }

// Accept implements net.Listener.
func (l trustedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if user, err := peerUser(conn); err == nil && (user == 0 || user == os.Geteuid()) {
			return conn, nil
		}
		_ = conn.Close() // nothing was written
	}
}

// DialFor connects to a machine through a forwarded TCP address of this host. The machine sees the
// given client as the source of the connection. The argument firstUID is the first of the machines'
// 65536 user IDs, or zero. If an earlier version of infra-vm started the machine, DialFor falls
// back to a plain TCP connection.
func DialFor(ctx context.Context, address string, client netip.Addr, firstUID int) (net.Conn, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", clientSocket(address))
	if errors.Is(err, syscall.ECONNREFUSED) {
		return dialer.DialContext(ctx, "tcp", address)
	}
	if err != nil {
		return nil, err
	}
	user, err := peerUser(conn)
	ofMachine := firstUID != 0 && user >= firstUID && user-firstUID <= math.MaxUint16
	if err == nil && user != 0 && user != os.Geteuid() && !ofMachine { // Any user could have bound an unused socket name.
		_ = conn.Close() // nothing was written
		return dialer.DialContext(ctx, "tcp", address)
	}
	if err == nil {
		err = network.AnnounceClient(conn, client)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}
