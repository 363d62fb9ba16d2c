package gateway

import (
	"context"
	"fmt"
	"io"
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// While a service restarts or its guest moves, the gateway holds the requests for it. A proxy in the guest, such
// as Docker's, can accept a connection before the service listens, so a failure does not show whether a request
// has arrived. After a failure or a change of the guest, only a probe therefore goes to the service until it answers.

const (
	// holdTimeout is the longest outage that visitors do not notice.
	holdTimeout = 30 * time.Second
	// probeInterval is the pause between two probes, and probeTimeout limits each of them.
	probeInterval, probeTimeout = 50 * time.Millisecond, 5 * time.Second
	// settleTime is how long such a proxy may take to close a connection for which it finds no service.
	settleTime = 20 * time.Millisecond
	// maxSent limits the deliveries of a request without side effects, because that request may crash the service.
	maxSent = 2
)

// serviceKey identifies the target of a route across guests.
type serviceKey struct {
	host, contract string
	port           int32
}

func (s *stream) service() serviceKey { return serviceKey{s.host, s.route.Contract, s.route.Port} }

// service is the state of a target that has answered. The gateway's lock guards it.
type service struct {
	// guest is the guest that answered last.
	guest guestKey
	// outage is nil while the service answers.
	outage *outage
}

// outage is a time in which a service's requests are held.
type outage struct {
	done chan struct{}
	// answered is set before done is closed.
	answered bool
}

// outageOf returns the outage of a service, or nil. It starts one if the contract, which can be nil, is not the one
// that answered last. The caller holds the lock.
func (g *Gateway) outageOf(ctx context.Context, k serviceKey, contract *v1alpha1.ComputeContract) *outage {
	known := g.services[k]
	if known == nil {
		return nil
	}
	if contract == nil || keyOf(contract) != known.guest {
		g.suspect(ctx, k, known)
	}
	return known.outage
}

func (g *Gateway) isDown(k serviceKey) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.services[k] != nil && g.services[k].outage != nil
}

// suspect starts an outage, unless the service has one. The caller holds the lock.
func (g *Gateway) suspect(ctx context.Context, k serviceKey, known *service) {
	if known.outage != nil || g.guests == nil {
		return
	}
	known.outage = &outage{done: make(chan struct{})}
	g.runner.Queue.Add(key{})
	g.logins.Go(func() {
		ctx, cancel := context.WithTimeout(klog.NewContext(g.lobby.ctx, klog.FromContext(ctx)), g.holdTimeout)
		defer cancel()
		err := wait.PollUntilContextCancel(ctx, probeInterval, true, func(ctx context.Context) (bool, error) {
			return g.probe(ctx, k, known), nil
		})
		g.mu.Lock()
		defer g.mu.Unlock()
		known.outage.answered = err == nil
		if err != nil && g.services[k] == known {
			delete(g.services, k) // Later requests get their error at once.
		}
		close(known.outage.done)
		known.outage = nil
	})
}

// probe reports whether a service gives any HTTP answer, and then notes its guest.
func (g *Gateway) probe(ctx context.Context, k serviceKey, known *service) bool {
	var target *guest
	g.mu.Lock()
	if contract := g.routes.guestFor(k.host); contract != nil && g.guests != nil {
		target = g.guestOf(ctx, contract)
		target.site(k.host).proxy.Close() // An idle connection can lead to the previous process.
	}
	g.mu.Unlock()
	if target == nil || !target.answers(ctx, k.host, int(k.port)) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	known.guest = target.key
	return true
}

func (g *guest) answers(ctx context.Context, host string, port int) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := g.dial(ctx, port)
	if err != nil {
		return false
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err := fmt.Fprintf(conn, "HEAD / HTTP/1.1\r\nHost: %s\r\nUser-Agent: infra-gateway\r\nConnection: close\r\n\r\n", host); err != nil {
		return false
	}
	const statusLine = "HTTP/"
	start, _ := io.ReadAll(io.LimitReader(conn, int64(len(statusLine))))
	return string(start) == statusLine
}

// forgetUnrouted drops the state of removed routes. The caller holds the lock.
func (g *Gateway) forgetUnrouted() {
	maps.DeleteFunc(g.services, func(k serviceKey, _ *service) bool {
		_, route, refusal := g.routes.find(k.host)
		return refusal != nil || route.Contract != k.contract || route.Port != k.port
	})
	maps.DeleteFunc(g.lobby.sites, func(_ string, s *site) bool { return s.idle() })
}

// delivery decides whether a request is repeated. It implements [proxy.Observer].
type delivery struct {
	gateway  *Gateway
	ctx      context.Context
	stream   *stream
	deadline time.Time
	// sent counts the attempts that may have reached the service.
	sent int
	// repeat is true if the last attempt has written no response.
	repeat bool
}

// await holds a request, and returns nil if its service answers in time.
func (d *delivery) await(o *outage) *proxy.Error {
	select {
	case <-o.done:
		if o.answered {
			return nil
		}
	case <-time.After(time.Until(d.deadline)):
	case <-d.ctx.Done():
		return causeOf(d.ctx)
	}
	if d.gateway.routes.guestFor(d.stream.host) == nil {
		return errNoGuest
	}
	return proxy.ErrBadGateway
}

func (d *delivery) Answered() {
	g, k := d.gateway, d.stream.service()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.services[k] == nil {
		g.services[k] = &service{guest: d.stream.guest.key}
	}
}

func (d *delivery) Unanswered(repeatable, sent bool) bool {
	g, k := d.gateway, d.stream.service()
	g.mu.Lock()
	defer g.mu.Unlock()
	known := g.services[k]
	if known == nil {
		return false
	}
	g.suspect(d.ctx, k, known)
	if sent {
		d.sent++
	}
	d.repeat = repeatable && d.sent < maxSent && time.Now().Before(d.deadline)
	return d.repeat
}
