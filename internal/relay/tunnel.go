package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
)

const (
	// syncInterval is how often the forwarded ports are compared with the wanted ones.
	syncInterval = 2 * time.Second
	// keepaliveInterval is how often a keepalive is sent. Keepalives preserve the NAT mapping and
	// detect a connection that was dropped silently.
	keepaliveInterval = 5 * time.Second
	// recheckInterval is how often an open tunnel checks the relay's name and this host's public address.
	recheckInterval = time.Minute
	// maxBackoff limits the delay between logins, and maxDialBackoff limits the delay between
	// attempts while the relay is unreachable. With these delays, the tunnel complies with common
	// firewall rules, which allow five connections in 30 seconds.
	maxBackoff, maxDialBackoff = 30 * time.Second, 8 * time.Second
	// nudgeDelay is how long to wait for the relay to time out the old connection after this host's
	// public address has changed.
	nudgeDelay = 3 * time.Minute
)

// ErrPortTaken means that the relay refuses to listen at a port.
var ErrPortTaken = errors.New("the port is in use on the relay")

// Tunnel publishes ports of this host's loopback interface on a relay, and keeps them published.
type Tunnel struct {
	config Config
	ports  func() ([]int, error)

	forwarding sync.Mutex // guards session, and serializes the changes to its ports
	session    *session   // nil while the relay is down

	// recheck replaces recheckInterval in tests.
	recheck time.Duration

	mu     sync.Mutex // guards the fields below
	err    error
	public netip.Addr
}

// New returns a tunnel. The tunnel calls the given function to find out which ports to forward.
func New(c Config, ports func() ([]int, error)) *Tunnel {
	c.setDefaults()
	return &Tunnel{config: c, ports: ports, recheck: recheckInterval, err: errors.New("connecting to the relay " + c.Server.Host)}
}

// Err returns why some or all ports are not published, or nil.
func (t *Tunnel) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// PublicAddress returns the address at which the relay last saw this host, or the zero value.
func (t *Tunnel) PublicAddress() netip.Addr {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.public
}

// Reserve forwards a newly allocated port. It returns false if the relay refuses the port, so that
// the caller can choose another port. While the relay is down, Reserve returns true.
func (t *Tunnel) Reserve(port int) bool {
	t.forwarding.Lock()
	defer t.forwarding.Unlock()
	return t.session == nil || !errors.Is(t.listen(port), ErrPortTaken)
}

// listen forwards a guest's port. The caller must hold t.forwarding.
func (t *Tunnel) listen(port int) error {
	return t.session.listen(port, t.config.Owner(port), t.config.spliceTo(port))
}

// Run keeps the tunnel open until ctx is canceled. It calls changed after the result of Err changes.
func (t *Tunnel) Run(ctx context.Context, changed func()) {
	report := func(err error) {
		t.mu.Lock()
		same := fmt.Sprint(t.err) == fmt.Sprint(err)
		t.err = err
		t.mu.Unlock()
		switch log := klog.FromContext(ctx).WithValues("relay", t.config.Server.Host); {
		case same || ctx.Err() != nil:
			return
		case t.config.Gateway && err == nil:
			log.Info("The relay forwards its loopback port to the gateway")
		case t.config.Gateway:
			log.Error(err, "The gateway is unreachable through the relay")
		case err == nil:
			log.Info("The relay publishes the guests' ports")
		default:
			log.Error(err, "Guests are unreachable through the relay")
		}
		changed()
	}
	for backoff := time.Second; ; backoff = min(2*backoff, maxBackoff) {
		started := time.Now()
		err := t.runOnce(ctx, report)
		report(err)
		switch {
		case errors.Is(err, errUnreachable):
			backoff = min(backoff, maxDialBackoff)
		case time.Since(started) > maxBackoff, errors.Is(err, errMoved):
			backoff = time.Second
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait.Jitter(backoff, 0.2)):
		}
	}
}

// runOnce connects to the relay and serves that one connection. It returns the reason that the
// connection ended.
func (t *Tunnel) runOnce(ctx context.Context, report func(error)) error {
	client, _, err := t.config.connect(ctx)
	if err != nil {
		return err
	}
	s := newSession(ctx, client)
	defer s.close()
	if t.config.Gateway {
		s.address = "127.0.0.1"
	}
	s.running.Go(func() {
		wait.Until(func() { _, _ = s.request("keepalive@openssh.com", nil) }, keepaliveInterval, s.ctx.Done())
	})
	previous := t.PublicAddress()
	if err := t.check(s); err != nil && s.ctx.Err() == nil {
		return err
	}
	t.setSession(s)
	defer t.setSession(nil)
	held := &heldPorts{config: &t.config, since: time.Now(), addressChanged: previous.IsValid() && previous != t.PublicAddress()}
	for checked := time.Now(); s.ctx.Err() == nil; {
		taken, err := t.forwardAll()
		if err == nil {
			err = held.explain(s.ctx, taken)
		}
		if s.ctx.Err() == nil {
			report(err)
		}
		if time.Since(checked) >= t.recheck {
			if err := t.config.checkName(s); err != nil {
				return err
			}
			_ = t.check(s) // a failed test must not end the connections that work
			logRejections(s)
			checked = time.Now()
		}
		select {
		case <-s.ctx.Done():
		case <-time.After(min(syncInterval, t.recheck)):
		}
	}
	return fmt.Errorf("the connection to the relay %s was lost, and is being restored", t.config.Server.Host)
}

// check tests the relay, and records this host's public address.
func (t *Tunnel) check(s *session) error {
	if t.config.Gateway {
		return nil // This host cannot connect to the relay's loopback interface.
	}
	t.forwarding.Lock()
	defer t.forwarding.Unlock()
	ports, _ := t.ports() // forwardAll reports the error
	address, err := t.config.checkForwarding(s, append(s.ports(), ports...))
	if len(ports) > (t.config.LastPort-t.config.FirstPort)/2 { // The test may have failed for lack of a free port.
		err = nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if address.IsValid() && address != t.public {
		klog.FromContext(s.ctx).Info("The relay sees this host at a new public address", "address", address)
		t.public = address
	}
	return err
}

func logRejections(s *session) {
	for port, count := range s.takeRejections() {
		klog.FromContext(s.ctx).Info("Rejected connections to a guest's port, because the guest has used up its share of the relay's open files",
			"port", port, "connections", count)
	}
}

func (t *Tunnel) setSession(s *session) {
	t.forwarding.Lock()
	defer t.forwarding.Unlock()
	t.session = s
}

// heldPorts handles the ports that the relay refuses to forward for a session. The usual cause is
// that the relay still holds the ports for the previous SSH connection.
type heldPorts struct {
	config *Config
	// since is when the session began.
	since          time.Time
	addressChanged bool
	nudged         bool
}

// explain returns an error for the refused ports, or nil if there are none.
//
// To free the ports, the method also connects to one of them. The relay then sends data over the
// previous SSH connection. That SSH connection ends when this host answers with a TCP reset, or
// when the relay's kernel gives up retransmitting.
//
// The method connects only once. Each connection to a held port restarts sshd's
// ClientAliveInterval, so repeated connections would keep the previous SSH connection alive.
//
// If this host's public address has changed, the data never reaches this host, so no reset is sent.
// Waiting for sshd's timeout is then faster, so the method connects only after nudgeDelay.
func (h *heldPorts) explain(ctx context.Context, taken []int) error {
	if len(taken) == 0 {
		h.addressChanged = false
		return nil
	}
	if h.config.Gateway {
		return fmt.Errorf("gateway.relay.port %d: %w: wait until the relay ends the previous connection, choose another port, or "+
			"allow forwarding with AllowTcpForwarding in sshd_config", taken[0], ErrPortTaken)
	}
	address := h.config.Server.address(taken[0])
	if !h.nudged && (!h.addressChanged || time.Since(h.since) > nudgeDelay) {
		if conn, err := (&net.Dialer{Timeout: syncInterval}).DialContext(ctx, "tcp4", address); err == nil {
			h.nudged = true
			_ = conn.Close() // it has no data
		}
	}
	const timeouts = "set ClientAliveInterval 15 in its sshd_config and net.ipv4.tcp_retries2=7 with sysctl"
	if h.addressChanged {
		return fmt.Errorf("%d guest ports, such as %s: %w: this host has a new public address, and the ports return when the relay ends "+
			"the previous connection: if that takes more than two minutes, %s", len(taken), address, ErrPortTaken, timeouts)
	}
	return fmt.Errorf("%d guest ports, such as %s: %w: stop the program that uses it, or make the relay end old connections: %s",
		len(taken), address, ErrPortTaken, timeouts)
}

// forwardAll forwards exactly the wanted ports, and returns the ports that the relay refuses.
func (t *Tunnel) forwardAll() (taken []int, err error) {
	t.forwarding.Lock()
	defer t.forwarding.Unlock()
	ports, err := t.ports()
	if err != nil {
		return nil, fmt.Errorf("failed to list the guests' ports: %w", err)
	}
	slices.Sort(ports)
	for _, port := range t.session.ports() {
		if _, wanted := slices.BinarySearch(ports, port); !wanted {
			t.session.unlisten(port)
		}
	}
	for _, port := range ports {
		if err := t.listen(port); errors.Is(err, ErrPortTaken) {
			taken = append(taken, port)
		} else if err != nil {
			return nil, fmt.Errorf("the connection to the relay %s failed: %w", t.config.Server.Host, err)
		}
	}
	return taken, nil
}
