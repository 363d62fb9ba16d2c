package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
)

const (
	// syncInterval is how often the forwarded ports are compared with the wanted ones.
	syncInterval = 2 * time.Second
	// keepaliveInterval keeps the NAT's mapping, and reveals a connection that was dropped silently.
	keepaliveInterval = 15 * time.Second
	// maxBackoff limits the delay between attempts to connect.
	maxBackoff = 30 * time.Second
)

// ErrPortTaken means that the relay refuses to listen at a port.
var ErrPortTaken = errors.New("the port is in use on the relay")

// Tunnel keeps ports of this host's loopback interface published on a relay.
type Tunnel struct {
	config Config
	ports  func() ([]int, error)

	forwarding sync.Mutex // guards session, and serializes the changes to its ports
	session    *session   // nil while the relay is down

	mu  sync.Mutex // guards err
	err error
}

// New returns a tunnel for the ports that a function lists.
func New(c Config, ports func() ([]int, error)) *Tunnel {
	if c.Target == nil {
		c.Target = func(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
	}
	return &Tunnel{config: c, ports: ports, err: errors.New("connecting to the relay " + c.Server.Host)}
}

// Err returns why some or all ports are not published, or nil.
func (t *Tunnel) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// Reserve forwards a port that the list of ports has just gained. It returns false if the relay refuses the port,
// so that the caller can choose another one. While the relay is down, it returns true.
func (t *Tunnel) Reserve(port int) bool {
	t.forwarding.Lock()
	defer t.forwarding.Unlock()
	return t.session == nil || !errors.Is(t.session.listen(port, spliceTo(t.config.Target(port))), ErrPortTaken)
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
		case err == nil:
			log.Info("The relay publishes the guests' ports")
		default:
			log.Error(err, "Guests are unreachable through the relay")
		}
		changed()
	}
	for backoff := time.Second; ; backoff = min(2*backoff, maxBackoff) {
		started := time.Now()
		report(t.runOnce(ctx, report))
		if time.Since(started) > maxBackoff {
			backoff = time.Second
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait.Jitter(backoff, 0.2)):
		}
	}
}

// runOnce uses one connection to the relay, and returns why it ended.
func (t *Tunnel) runOnce(ctx context.Context, report func(error)) error {
	client, _, err := t.config.connect(ctx)
	if err != nil {
		return err
	}
	s := newSession(ctx, client)
	defer s.close()
	// A relay whose ports mostly belong to guests is not tested, because the test needs a free port.
	if ports, _ := t.ports(); len(ports) <= (t.config.LastPort-t.config.FirstPort)/2 {
		if err := t.config.checkForwarding(s); err != nil && s.ctx.Err() == nil {
			return err
		}
	}
	t.setSession(s)
	defer t.setSession(nil)
	s.running.Go(func() {
		wait.Until(func() { _, _ = s.request("keepalive@openssh.com", nil) }, keepaliveInterval, s.ctx.Done())
	})
	wait.UntilWithContext(s.ctx, func(ctx context.Context) {
		if err := t.sync(ctx); ctx.Err() == nil {
			report(err)
		}
	}, syncInterval)
	return fmt.Errorf("the connection to the relay %s was lost, and is being restored", t.config.Server.Host)
}

func (t *Tunnel) setSession(s *session) {
	t.forwarding.Lock()
	defer t.forwarding.Unlock()
	t.session = s
}

// sync forwards exactly the wanted ports.
func (t *Tunnel) sync(ctx context.Context) error {
	taken, err := t.forwardAll()
	if err != nil || len(taken) == 0 {
		return err
	}
	// After a power loss, the relay still holds the ports for the old connection. Traffic makes it notice sooner.
	if conn, err := (&net.Dialer{Timeout: syncInterval}).DialContext(ctx, "tcp4", t.config.Server.address(taken[0])); err == nil {
		_ = conn.Close() // it has no data
	}
	return fmt.Errorf("%d guest ports, such as %s: %w: stop the program that uses it, or set ClientAliveInterval in sshd_config so that old connections end",
		len(taken), t.config.Server.address(taken[0]), ErrPortTaken)
}

// forwardAll returns the ports that the relay refuses.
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
		if err := t.session.listen(port, spliceTo(t.config.Target(port))); errors.Is(err, ErrPortTaken) {
			taken = append(taken, port)
		} else if err != nil {
			return nil, fmt.Errorf("the connection to the relay %s failed: %w", t.config.Server.Host, err)
		}
	}
	return taken, nil
}
