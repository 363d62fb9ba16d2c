package relay

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
)

const (
	// checkedPorts is how many ports the relay must refuse before forwarding counts as disabled.
	checkedPorts = 8
	// checkTimeout limits the test connection. A firewall usually drops it without an answer.
	checkTimeout = 5 * time.Second
)

// Check verifies that the relay accepts the key and publishes ports, and returns its host key.
func Check(ctx context.Context, c Config) (ssh.PublicKey, error) {
	client, hostKey, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	s := newSession(ctx, client)
	defer s.close()
	return hostKey, c.checkForwarding(s)
}

// checkForwarding forwards one port and connects to it as a requester would. By default, sshd reports success
// but listens only on its loopback interface.
func (c *Config) checkForwarding(s *session) error {
	count := c.LastPort - c.FirstPort + 1
	start := rand.IntN(count)
	for i := range min(checkedPorts, count) {
		port := c.FirstPort + (start+i*max(1, count/checkedPorts))%count
		arrived := make(chan struct{})
		signal := sync.OnceFunc(func() { close(arrived) })
		if s.listen(port, func(context.Context, context.Context, ssh.Channel) { signal() }) == nil {
			err := c.connectThrough(s.ctx, port, arrived)
			s.unlisten(port)
			return err
		}
	}
	return fmt.Errorf("the relay %s refuses to forward ports %d to %d: allow it with AllowTcpForwarding in sshd_config and port-forwarding in "+
		"authorized_keys, or choose ports that are free there", c.Server.Host, c.FirstPort, c.LastPort)
}

// connectThrough connects to a forwarded port, and waits until the connection arrives.
func (c *Config) connectThrough(ctx context.Context, port int, arrived <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if conn, err := (&net.Dialer{}).DialContext(ctx, "tcp4", c.Server.address(port)); err == nil {
		defer conn.Close() //nolint:errcheck // it has no data
		select {
		case <-arrived:
			return nil
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("forwarded ports are not reachable at %s: set GatewayPorts clientspecified in its sshd_config, and open TCP ports %d to %d in its firewall",
		c.Server.Host, c.FirstPort, c.LastPort)
}
