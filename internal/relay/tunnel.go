package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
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

	forwarding sync.Mutex  // guards the fields below
	client     *ssh.Client // nil while the relay is down
	listeners  map[int]net.Listener
	serving    sync.WaitGroup

	mu  sync.Mutex // guards err
	err error
}

// New returns a tunnel for the ports that a function lists.
func New(c Config, ports func() ([]int, error)) *Tunnel {
	if c.Target == nil {
		c.Target = func(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
	}
	return &Tunnel{config: c, ports: ports, listeners: map[int]net.Listener{}, err: errors.New("connecting to the relay " + c.Server.Host)}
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
	return t.client == nil || !errors.Is(t.forwardLocked(port), ErrPortTaken)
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
	connected, disconnect := context.WithCancel(ctx)
	t.serving.Go(func() {
		defer disconnect()
		_ = client.Wait() // the remedy does not depend on the cause
	})
	context.AfterFunc(connected, func() { _ = client.Close() })
	defer func() {
		disconnect()
		t.setClient(nil)
		t.serving.Wait()
	}()
	// A relay whose ports all belong to guests cannot be tested.
	if ports, _ := t.ports(); len(ports) <= (t.config.LastPort-t.config.FirstPort)/2 {
		if err := t.config.checkForwarding(connected, client); err != nil && connected.Err() == nil {
			return err
		}
	}
	t.setClient(client)
	t.serving.Go(func() {
		wait.UntilWithContext(connected, func(context.Context) {
			within(client, func() { _, _, _ = client.SendRequest("keepalive@openssh.com", true, nil) })
		}, keepaliveInterval)
	})
	wait.UntilWithContext(connected, func(ctx context.Context) {
		if err := t.sync(ctx); ctx.Err() == nil {
			report(err)
		}
	}, syncInterval)
	return fmt.Errorf("the connection to the relay %s was lost, and is being restored", t.config.Server.Host)
}

func (t *Tunnel) setClient(client *ssh.Client) {
	t.forwarding.Lock()
	defer t.forwarding.Unlock()
	t.client = client
	clear(t.listeners) // they ended with their connection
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
	for port, listener := range t.listeners {
		if _, wanted := slices.BinarySearch(ports, port); !wanted {
			within(t.client, func() { _ = listener.Close() }) // a lost connection is noticed elsewhere
			delete(t.listeners, port)
		}
	}
	for _, port := range ports {
		if err := t.forwardLocked(port); errors.Is(err, ErrPortTaken) {
			taken = append(taken, port)
		} else if err != nil {
			return nil, fmt.Errorf("the connection to the relay %s failed: %w", t.config.Server.Host, err)
		}
	}
	return taken, nil
}

func (t *Tunnel) forwardLocked(port int) error {
	if t.listeners[port] != nil {
		return nil
	}
	listener, err := listen(t.client, port)
	if err != nil {
		if strings.Contains(err.Error(), "request denied") { // the library has no sentinel
			return ErrPortTaken
		}
		return err
	}
	t.listeners[port] = listener
	t.serving.Go(func() {
		open, closeAll := context.WithCancel(context.Background())
		defer closeAll()
		for {
			remote, err := listener.Accept()
			if err != nil {
				return
			}
			t.serving.Go(func() { splice(open, remote, t.config.Target(port)) })
		}
	})
	return nil
}

// halfCloser is implemented by TCP connections and SSH channels.
type halfCloser interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// splice connects a forwarded connection to a local address until both directions have ended, or ctx is canceled.
func splice(ctx context.Context, conn net.Conn, address string) {
	defer conn.Close() //nolint:errcheck // the peers detect lost data
	target, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer target.Close() //nolint:errcheck // the peers detect lost data
	defer context.AfterFunc(ctx, func() { _, _ = conn.Close(), target.Close() })()
	remote, local := conn.(halfCloser), target.(*net.TCPConn)
	var upload sync.WaitGroup
	upload.Go(func() {
		if _, err := io.Copy(local, remote); errors.Join(err, local.CloseWrite()) != nil {
			_ = local.Close()
		}
	})
	if _, err := io.Copy(remote, local); errors.Join(err, remote.CloseWrite()) != nil {
		_ = remote.Close()
	}
	upload.Wait()
}
