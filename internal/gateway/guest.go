package gateway

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// retryDelay is the time for which requests share a failed login. Each login requires a certificate, so
// visitors could otherwise flood the API server.
const retryDelay = time.Second / 2

// guestKey changes whenever a guest requires a new SSH connection.
type guestKey struct {
	uid                types.UID
	endpoint, hostKeys string
}

func keyOf(c *v1alpha1.ComputeContract) guestKey {
	return guestKey{c.UID, c.Status.Endpoint, strings.Join(c.Status.SSHHostKeys, "\n")}
}

// guest keeps one SSH connection to a guest. It logs in when a request finds no connection.
type guest struct {
	gateway  *Gateway
	key      guestKey
	contract *v1alpha1.ComputeContract
	// sites has an entry for each name that has led to this guest, and streams counts their streams. The
	// gateway's lock guards both.
	sites   map[string]*site
	streams int
	// ctx is canceled when the guest is closed.
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	current *connection
	failed  bool // whether the previous login failed
}

// connection is an attempt to log in. Its other fields are set when done is closed.
type connection struct {
	done   chan struct{}
	client *client.Client
	err    error
}

func (g *Gateway) newGuest(ctx context.Context, contract *v1alpha1.ComputeContract) *guest {
	created := &guest{gateway: g, key: keyOf(contract), contract: contract, sites: map[string]*site{}}
	created.ctx, created.cancel = context.WithCancel(klog.NewContext(context.Background(), klog.FromContext(ctx).WithValues("computeContract", contract.Name)))
	return created
}

// site returns the state of a route, and creates it if necessary.
func (g *guest) site(host string) *site {
	if g.sites[host] == nil {
		p := proxy.New(g.dial, g.gateway.trusted)
		p.StallTimeout, p.CookieDomains = g.gateway.limits.StallTimeout, g.gateway.cookieDomains
		g.sites[host] = &site{proxy: p, turns: make(chan struct{}, g.gateway.limits.RouteConcurrency)}
	}
	return g.sites[host]
}

// close ends the SSH connection and its streams. No login starts afterwards.
func (g *guest) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cancel()
}

// dial connects to an HTTP service. The service sees the gateway as a local proxy, whose headers name the client.
func (g *guest) dial(ctx context.Context, port int) (net.Conn, error) {
	return g.dialWith(ctx, (*client.Client).DialPort, port)
}

// dialWith connects to a port. If the SSH connection turns out to be broken, it logs in once more.
func (g *guest) dialWith(ctx context.Context, dial func(*client.Client, context.Context, int) (net.Conn, error), port int) (net.Conn, error) {
	for retried := false; ; retried = true {
		c := g.connect()
		if c == nil {
			return nil, errNoGuest
		}
		select {
		case <-c.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if errors.Is(c.err, guestlogin.ErrNoCertificate) {
			return nil, errNotReady
		} else if c.err != nil {
			return nil, c.err
		}
		conn, err := dial(c.client, ctx, port)
		if !errors.Is(err, client.ErrUnreachable) || ctx.Err() != nil || retried {
			return conn, err
		}
		g.forget(c)
		_ = c.client.Close() // it is broken
	}
}

// connect returns the current connection, and starts one if necessary. It returns nil after close.
func (g *guest) connect() *connection {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return nil
	}
	if g.current == nil {
		c := &connection{done: make(chan struct{})}
		g.current = c
		g.gateway.logins.Go(func() { g.hold(c) })
	}
	return g.current
}

func (g *guest) forget(c *connection) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == c {
		g.current = nil
	}
}

// hold logs in, and returns when the connection has ended. The client's keepalives detect a silent guest.
func (g *guest) hold(c *connection) {
	defer g.forget(c)
	ctx, cancel := context.WithTimeout(g.ctx, g.gateway.loginTimeout)
	c.client, c.err = g.gateway.login(ctx, g.contract)
	cancel()
	g.report(c.err)
	close(c.done)
	if c.err != nil {
		select {
		case <-time.After(retryDelay):
		case <-g.ctx.Done():
		}
		return
	}
	select {
	case <-c.client.Done():
	case <-g.ctx.Done():
	}
	_ = c.client.Close() // the streams report the error
}

// report counts a login, and logs the first of a series of failures.
func (g *guest) report(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.ctx.Err() != nil:
	case err == nil:
		loginResults.WithLabelValues("success").Inc()
	default:
		loginResults.WithLabelValues("failure").Inc()
		if !g.failed {
			klog.FromContext(g.ctx).Info("The gateway cannot log in to a guest", "err", printable.Excerpt(err.Error(), 300))
		}
	}
	g.failed = err != nil
}
