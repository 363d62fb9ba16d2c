// Package gateway serves the routes of deployments. It finds a request's route by its Host header,
// checks the token of a private route, and forwards the request over SSH to a port on the guest's
// loopback interface. Either a proxy in front of the gateway terminates TLS, or the gateway has [Public] listeners.
// The gateway also opens the ports of TCP routes, and forwards their connections in the same way.
//
// The gateway only reads the API, except to request SSH certificates, so every replica can run one. It
// serves the default workspace.
//
// # Buffers
//
// [Limits].BufferMiB is the budget for blocked transfers, which package proxy enforces. Charges may take three
// quarters of it, and the rest covers the overhead of the buffers. These are the charges:
//
//   - A response that waits for a slow visitor counts as one SSH window, which is 2 MiB. Over HTTP/2, it counts at
//     most as its remaining length, and a short response without a length counts as 128 KiB.
//   - A blocked HTTP/2 connection adds 256 KiB.
//   - Over HTTP/2, an upload that waits counts as at most its window, and a request that waits for a slot counts as
//     16 KiB plus its headers.
//
// If the charges exceed their part of the budget, or if more than 4,096 transfers are blocked, the gateway resets the
// largest transfer of the connection that uses most. Among equals, it resets the one that has waited longest.
//
// Each direction of an HTTP/2 connection has a share, which is an eighth of the budget. The window of an upload is a
// 128th of that share, but at least 64 KiB and at most 1 MiB. The connection's window is 128 times as large, so an
// upload that waits never blocks another. A single upload sends one window in each round trip.
//
// Neither Go's SSH client nor its HTTP/2 server can resize the window of one stream, so the gateway can only limit how
// many windows exist. That costs a single distant upload some speed.
//
// An HTTP/2 request needs a slot of its connection before it is forwarded, and each slot stands for one SSH window. A
// connection always gets six slots. It gets more while its slots fit into its share, and the slots of all
// connections fit into half of what charges may take. A download that has been paused for two seconds does not count
// toward the six while the slots of all connections fit into three quarters of what charges may take. A response of up
// to 128 KiB or an event stream returns its slot as soon as it starts, and a long poll loses it when other requests wait.
//
// # Admission
//
// A request counts toward [Limits].RouteConcurrency only for its first 250 ms, and a WebSocket never counts. A request that
// waits for a slot does not count toward MaxRequests. Beyond 4,096 connections without a request, the oldest is closed.
package gateway

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/gateway/tcpports"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/generated/informers/externalversions"
)

const (
	// sweepInterval is how often the open streams are checked for expired links, and how often a taken port is tried again.
	sweepInterval = time.Second
	// drainTimeout is the time in which a request can finish in a guest that is being replaced.
	drainTimeout = 10 * time.Second
	// shutdownGrace is the time in which open requests can finish when the gateway stops.
	shutdownGrace = 2 * time.Second
)

// key is the only key in the queue, because one sweep checks everything.
type key struct{}

func (key) GetKind() string      { return "Gateway" }
func (key) GetName() string      { return "streams" }
func (key) GetNamespace() string { return "" }

// Config configures a Gateway.
type Config struct {
	// Server is the API server. Contracts is the server of the ComputeContracts, and defaults to Server.
	Server, Contracts *rest.Config
	// TrustedProxies lists the IP addresses and CIDR ranges whose X-Forwarded-* headers are accepted.
	TrustedProxies []string
	// CookieDomains lists the domains for which services may set cookies.
	CookieDomains []string
	// AllowPrivate allows guests at loopback, link-local and private addresses.
	AllowPrivate bool
	// Limits defaults to DefaultLimits.
	Limits Limits
	// Public, if set, makes the gateway serve HTTPS itself.
	Public *Public
	// Ports opens the ports of TCP routes. If it is nil, none is allowed.
	Ports *tcpports.Ports
}

type loginFunc func(context.Context, *v1alpha1.ComputeContract) (*client.Client, error)

// Gateway is an HTTP server for routes.
type Gateway struct {
	routes    routes
	factories []framework.InformerFactory
	runner    *framework.Runner[key]
	trusted   proxy.Trusted
	limits    Limits
	public    *Public
	ports     *tcpports.Ports
	login     loginFunc
	clock     clock.PassiveClock
	// cookieDomains is Config.CookieDomains.
	cookieDomains proxy.CookieDomains
	// Tests replace these durations.
	loginTimeout, turnLength, holdTimeout, drainTimeout, settleTime, quietTime time.Duration
	// logins owns the goroutines of the SSH connections and of the probes.
	logins sync.WaitGroup

	mu      sync.Mutex
	streams map[*stream]*list.Element // the values are the entries in the shares
	guests  map[guestKey]*guest       // nil after the gateway has stopped
	// services has an entry for each service that has answered, until an outage exceeds holdTimeout.
	services map[serviceKey]*service
	// lobby has the streams that are held. It is no real guest, but it competes with the guests for MaxRequests.
	lobby *guest
}

// New returns a Gateway. It does not contact the server.
func New(c Config) (*Gateway, error) {
	trusted, err := proxy.ParseTrusted(c.TrustedProxies)
	if err != nil {
		return nil, err
	}
	cookieDomains, err := proxy.ParseCookieDomains(c.CookieDomains)
	if err != nil {
		return nil, err
	}
	server, serverErr := framework.NewClients(c.Server, false)
	contracts, err := framework.NewClients(cmp.Or(c.Contracts, c.Server), false)
	if err := errors.Join(serverErr, err); err != nil {
		return nil, err
	}
	deploymentSource, serverErr := server.InformerClient()
	contractSource, err := contracts.InformerClient()
	if err := errors.Join(serverErr, err); err != nil {
		return nil, err
	}
	login := guestlogin.Login{Contracts: contracts, Dialer: pdsnet.NewDialer(c.AllowPrivate)}
	g, err := newGateway(deploymentSource, contractSource, login.Dial, trusted, cmp.Or(c.Limits, DefaultLimits()))
	g.public, g.ports, g.cookieDomains = c.Public, cmp.Or(c.Ports, g.ports), cookieDomains
	return g, err
}

func newGateway(deploymentSource, contractSource versioned.Interface, login loginFunc, trusted proxy.Trusted, limits Limits) (*Gateway, error) {
	registerMetrics()
	options := append(framework.InformerOptions(), externalversions.WithTransform(trim))
	deployments := externalversions.NewSharedInformerFactoryWithOptions(deploymentSource, 0, options...)
	contracts := externalversions.NewSharedInformerFactoryWithOptions(contractSource, 0, options...)
	g := &Gateway{
		routes: routes{
			infras: deployments.Socialweb().V1alpha1().Infras().Informer(), ephemeral: deployments.Socialweb().V1alpha1().EphemeralInfras().Informer(),
			contracts: contracts.Socialweb().V1alpha1().ComputeContracts().Informer(),
		},
		factories: []framework.InformerFactory{deployments, contracts}, runner: framework.NewRunner[key]("infra_gateway", 1, clock.RealClock{}),
		trusted: trusted, login: login, clock: clock.RealClock{}, streams: map[*stream]*list.Element{}, guests: map[guestKey]*guest{},
		limits: limits, loginTimeout: proxy.ConnectTimeout, turnLength: turnLength, holdTimeout: holdTimeout, drainTimeout: drainTimeout,
		settleTime: settleTime, quietTime: quietTime, services: map[serviceKey]*service{}, ports: &tcpports.Ports{},
	}
	g.lobby = g.newGuest(context.Background(), &v1alpha1.ComputeContract{})
	var errs []error
	for _, informer := range g.routes.informers() {
		errs = append(errs, informer.AddIndexers(cache.Indexers{indexName: namesOf}))
	}
	return g, errors.Join(errs...)
}

// Ready returns a channel that is closed when the caches have synced. Until then, requests wait, and then get 503.
func (g *Gateway) Ready() <-chan struct{} { return g.runner.Ready() }

// Run serves on the listener until ctx is canceled, and then closes all connections. Call it only once.
func (g *Gateway) Run(ctx context.Context, listener net.Listener) error {
	ctx, stop := context.WithCancel(klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-gateway")))
	defer stop()
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	server := proxy.NewServer(requests, g)
	server.SetBudget(g.limits.BufferMiB)
	server.StallTimeout = g.limits.StallTimeout
	var served errgroup.Group
	servePrivate := func() error {
		select { // After a restart, a visitor waits in the listener's backlog instead of getting an error.
		case <-g.Ready():
		case <-ctx.Done():
		case <-time.After(proxy.ConnectTimeout):
		}
		return server.Serve(listener)
	}
	for _, serve := range append(g.publicServers(ctx, server), servePrivate) {
		served.Go(func() error {
			defer stop()
			if err := serve(); ctx.Err() == nil {
				return err
			}
			return nil
		})
	}
	forwardTCP := func(listen int32, client net.Conn) { g.forwardTCP(requests, server, listen, client) }
	loop := &framework.Loop[key]{Factories: g.factories, Reconcile: func(ctx context.Context, _ key) (requeueAt time.Time, _ error) {
		portIsTaken := g.ports.Reconcile(ctx, g.routes.claims(), forwardTCP)
		if isBusy := g.sweep(); isBusy || portIsTaken {
			requeueAt = time.Now().Add(sweepInterval)
		}
		return requeueAt, nil
	}}
	for _, informer := range g.routes.informers() {
		loop.Watches = append(loop.Watches, framework.OnChange(informer, func(_, _ any) { g.runner.Queue.Add(key{}) }))
	}
	err := g.runner.Run(ctx, loop)

	stop()
	grace, cancel := context.WithTimeout(requests, shutdownGrace)
	defer cancel()
	_ = server.Shutdown(grace) // the remaining requests are aborted
	abort()
	_ = server.Close()
	g.mu.Lock()
	for _, guest := range g.guests {
		guest.close()
	}
	g.lobby.close()
	g.guests = nil
	g.mu.Unlock()
	g.ports.Close()
	g.logins.Wait()
	return errors.Join(err, served.Wait())
}

// stream is a request that is held, queued or being forwarded.
type stream struct {
	visit
	route  *v1alpha1.Route
	guest  *guest
	site   *site
	cancel context.CancelCauseFunc
	// drainBy is set while another guest takes over from the stream's guest.
	drainBy time.Time
	// pass is a guest to which the next attempt goes despite an outage. Otherwise, a visitor who repeats a dropped
	// request could send the others from one outage into the next.
	pass guestKey
}

// mayFinish reports whether a stream may stay with its guest, given the contract that serves now, which can be nil.
// A service can still answer while it shuts down for a move, but a WebSocket should reconnect at once.
func (s *stream) mayFinish(serving *v1alpha1.ComputeContract, timeout time.Duration) bool {
	if serving != nil && keyOf(serving) == s.guest.key {
		s.drainBy = time.Time{}
		return true
	}
	s.drainBy = cmp.Or(s.drainBy, time.Now().Add(timeout))
	return !s.upgrade && time.Now().Before(s.drainBy)
}

// open admits a request and registers its stream. It holds the lock while it reads the caches, so the
// sweep that follows a change finds every stream that was admitted before that change. If open returns
// an outage, the request must wait for its end, and be opened again.
func (g *Gateway) open(ctx context.Context, s *stream) (*outage, *proxy.Error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(s)
	contract, route, refusal := g.routes.resolve(s.visit, g.clock.Now())
	switch {
	case refusal != nil:
		return nil, refusal
	case g.guests == nil:
		return nil, errNotReady
	}
	s.route, s.drainBy = route, time.Time{}
	var down *outage
	if contract == nil || keyOf(contract) != s.pass {
		down = g.outageOf(ctx, s.service(), contract)
	}
	switch {
	case down != nil:
		s.guest = g.lobby
	case contract == nil:
		return nil, errNoGuest
	default:
		s.guest = g.guestOf(ctx, contract)
	}
	if s.site = s.guest.site(s.host); !g.admit(s) {
		return nil, errBusy
	}
	return down, nil
}

// guestOf returns the guest of a contract, and creates it if necessary. The caller holds the lock.
func (g *Gateway) guestOf(ctx context.Context, contract *v1alpha1.ComputeContract) *guest {
	k := keyOf(contract)
	if g.guests[k] == nil {
		g.guests[k] = g.newGuest(ctx, contract)
		g.runner.Queue.Add(key{})
	}
	return g.guests[k]
}

func (g *Gateway) release(s *stream) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(s)
}

// sweep closes each stream that would not be admitted now, and each connection to a guest that has lost
// its routes. It reads only the caches, so an API outage closes nothing. It reports whether anything remains open.
func (g *Gateway) sweep() (isBusy bool) {
	if g.public != nil {
		g.public.Certificates.SetHosts(g.routes.hosts())
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.clock.Now()
	for s := range g.streams {
		if contract, route, refusal := g.routes.resolve(s.visit, now); refusal != nil {
			g.end(s, refusal)
		} else if route.Port != s.route.Port || s.guest != g.lobby && !s.mayFinish(contract, g.drainTimeout) {
			g.end(s, errNoGuest)
		}
	}
	g.forgetUnrouted()
	for k, guest := range g.guests {
		for host, site := range guest.sites {
			if contract := g.routes.guestFor(host); site.idle() && (contract == nil || keyOf(contract) != k) {
				site.proxy.Close()
				delete(guest.sites, host)
			}
		}
		if len(guest.sites) == 0 {
			guest.close()
			delete(g.guests, k)
		}
	}
	return len(g.guests) > 0 || g.lobby.streams > 0
}
