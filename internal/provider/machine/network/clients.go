package network

import (
	"crypto/sha256"
	"io"
	"net"
	"net/netip"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// These are the address ranges for which package netip has no method such as IsPrivate.
var (
	thisNetwork = netip.MustParsePrefix("0.0.0.0/8")
	carrierNAT  = netip.MustParsePrefix("100.64.0.0/10")
	// StandIns contains substitute addresses. The machine sees one of them if a client's real
	// address is unusable or must be hidden. The addresses come from a reserved range. They are not
	// private addresses, and no host on the internet uses them.
	StandIns = netip.MustParsePrefix("240.0.0.0/5")
)

// AnnounceClient writes the address of the original client to a new connection. Every connection to
// a Unix listener in Config.Listeners must start with this address. The zero address means that the
// client is unknown.
func AnnounceClient(conn io.Writer, client netip.Addr) error {
	address := client.As16()
	_, err := conn.Write(address[:])
	return err
}

// clientOf returns the source address that the machine sees for an inbound connection. On a Unix
// socket, it reads the address that [AnnounceClient] wrote. On a TCP connection, it reads nothing,
// so a TCP client cannot forge its address by sending data.
func clientOf(conn net.Conn) (netip.Addr, error) {
	if remote, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		client := remote.AddrPort().Addr().Unmap()
		// Hide a private address if the connection comes from the host itself, because the real
		// client can be another tenant's guest.
		return visibleAddress(client, !remote.IP.Equal(conn.LocalAddr().(*net.TCPAddr).IP)), nil
	}
	if err := conn.SetReadDeadline(time.Now().Add(dialTimeout)); err != nil {
		return netip.Addr{}, err
	}
	var address [16]byte
	if _, err := io.ReadFull(conn, address[:]); err != nil {
		return netip.Addr{}, err
	}
	// Private addresses are hidden for two reasons. The relay is not trusted, and a private address
	// in the relay's network is not part of the host's network.
	return visibleAddress(netip.AddrFrom16(address).Unmap(), false), conn.SetReadDeadline(time.Time{})
}

// visibleAddress returns the client's address if the machine may see it. Otherwise it returns a
// substitute address from StandIns.
func visibleAddress(client netip.Addr, allowPrivate bool) netip.Addr {
	usable := client.Is4() && client.IsGlobalUnicast() && !thisNetwork.Contains(client) && !guest.Network.Prefix.Contains(client)
	private := client.IsPrivate() || carrierNAT.Contains(client)
	if usable && (allowPrivate || !private) {
		return client
	}
	// An IPv6 client can choose any address in its /64 network, so the whole network gets one
	// substitute address.
	network, _ := client.Prefix(min(client.BitLen(), 64)) // the length is valid
	sum := sha256.Sum256(network.Addr().AsSlice())
	sum[0] = StandIns.Addr().As4()[0] | sum[0]>>StandIns.Bits()
	return netip.AddrFrom4([4]byte(sum[:4]))
}
