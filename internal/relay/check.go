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
	defer client.Close() //nolint:errcheck // the result is already known
	return hostKey, c.checkForwarding(ctx, client)
}

// checkForwarding forwards one port and connects to it as a requester would. By default, sshd reports success
// but listens only on its loopback interface.
func (c *Config) checkForwarding(ctx context.Context, client *ssh.Client) error {
	count := c.LastPort - c.FirstPort + 1
	start := rand.IntN(count)
	for i := range min(checkedPorts, count) {
		port := c.FirstPort + (start+i*max(1, count/checkedPorts))%count
		listener, err := listen(client, port)
		if err != nil {
			continue
		}
		var accepting sync.WaitGroup
		defer accepting.Wait()                                //nolint:gocritic // the loop ends here
		defer within(client, func() { _ = listener.Close() }) //nolint:gocritic // the loop ends here
		arrived := make(chan struct{})
		accepting.Go(func() {
			// Every connection must be accepted, or it would block the SSH connection.
			for signal := sync.OnceFunc(func() { close(arrived) }); ; signal() {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				_ = conn.Close() // it has no data
			}
		})
		return c.connectThrough(ctx, port, arrived)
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
