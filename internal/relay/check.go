package relay

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"
)

const (
	// checkedPorts is the number of ports that the relay must refuse before the check concludes
	// that forwarding is disabled.
	checkedPorts = 8
	// checkTimeout limits the wait for the test connection. A firewall usually drops a blocked
	// connection without an answer.
	checkTimeout = 5 * time.Second
)

// Check verifies that the relay accepts the client's key and publishes ports. It returns the
// relay's host key. Check never forwards one of the used ports, so it can run beside a [Tunnel].
func Check(ctx context.Context, c Config, used ...int) (ssh.PublicKey, error) {
	client, hostKey, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	s := newSession(ctx, client)
	defer s.close()
	if len(used) <= c.LastPort-c.FirstPort { // Otherwise, no port is left for the test.
		_, err = c.checkForwarding(s, used)
	}
	if err != nil && s.ctx.Err() != nil { // An interrupted test says nothing about the relay's settings.
		err = fmt.Errorf("the relay %s did not complete the check: check this machine's network, and try again", c.Server.Host)
	}
	return hostKey, err
}

// checkForwarding forwards an unused port, and connects to that port as a requester would. A
// granted forwarding request alone proves nothing. With its default settings, sshd grants the
// request but listens only on the relay's loopback interface. The result is this host's address, as
// seen by the relay.
func (c *Config) checkForwarding(s *session, used []int) (netip.Addr, error) {
	slices.Sort(used)
	var unused []int
	for port := c.FirstPort; port <= c.LastPort; port++ {
		if _, found := slices.BinarySearch(used, port); !found {
			unused = append(unused, port)
		}
	}
	mathrand.Shuffle(len(unused), func(i, j int) { unused[i], unused[j] = unused[j], unused[i] })
	// The token distinguishes the test connection from a port scanner's connection.
	token, arrived := rand.Text(), make(chan netip.Addr, 1)
	receive := func(ctx, _ context.Context, conn ssh.Channel, client netip.Addr) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		if got, _ := io.ReadAll(io.LimitReader(conn, int64(len(token)))); string(got) == token { // an error leaves it incomplete
			select {
			case arrived <- client:
			default:
			}
		}
	}
	for _, port := range unused[:min(checkedPorts, len(unused))] {
		if s.listen(port, "", receive) == nil {
			address, err := c.connectThrough(s.ctx, port, token, arrived)
			s.unlisten(port)
			return address, err
		}
	}
	return netip.Addr{}, c.unprepared(fmt.Sprintf("the relay %s refuses to forward ports %d to %d: allow it with AllowTcpForwarding in sshd_config and port-forwarding in "+
		"authorized_keys, or choose ports that are free there", c.Server.Host, c.FirstPort, c.LastPort))
}

// connectThrough sends a token to a forwarded port, and waits until it arrives.
func (c *Config) connectThrough(ctx context.Context, port int, token string, arrived <-chan netip.Addr) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if conn, err := (&net.Dialer{}).DialContext(ctx, "tcp4", c.Server.address(port)); err == nil {
		defer conn.Close()                 //nolint:errcheck // only the arrival matters
		_, _ = io.WriteString(conn, token) // only the arrival matters
		select {
		case address := <-arrived:
			return address, nil
		case <-ctx.Done():
		}
	}
	return netip.Addr{}, c.unprepared(fmt.Sprintf("forwarded ports are not reachable at %s: set GatewayPorts clientspecified in its sshd_config, "+
		"and open TCP ports %d to %d in its firewall", c.Server.Host, c.FirstPort, c.LastPort))
}

// errMoved means that the relay's name no longer leads to the server that the tunnel is connected to.
var errMoved = errors.New("has a new address, and the tunnel is moving to it")

// checkName returns errMoved if the relay's name now resolves to another server. It ignores a
// failed lookup.
func (c *Config) checkName(s *session) error {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	connected, network := s.client.RemoteAddr().(*net.TCPAddr).IP, "ip6"
	if connected.To4() != nil {
		network = "ip4"
	}
	addresses, err := c.lookup(ctx, network, c.Server.Host)
	if err == nil && !slices.ContainsFunc(addresses, connected.Equal) {
		return fmt.Errorf("the relay %s %w", c.Server.Host, errMoved)
	}
	return nil
}
