// Package gateway serves the routes of deployments. It finds a request's route by its Host header,
// checks the token of a private route, and forwards the request over SSH to a port on the guest's
// loopback interface. A proxy in front of the gateway terminates TLS.
//
// The gateway only reads the API, except to request SSH certificates, so every replica can run one. It
// serves the default workspace.
package gateway

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/generated/informers/externalversions"
)

const (
	// sweepInterval is how often the open streams are checked for expired links.
	sweepInterval = time.Second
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
	// AllowPrivate allows guests at loopback, link-local and private addresses.
	AllowPrivate bool
	// Limits defaults to DefaultLimits.
	Limits Limits
}

type loginFunc func(context.Context, *v1alpha1.ComputeContract) (*client.Client, error)

// Gateway is an HTTP server for routes.
type Gateway struct {
	routes    routes
	factories []framework.InformerFactory
	runner    *framework.Runner[key]
	trusted   proxy.Trusted
	limits    Limits
	login     loginFunc
	clock     clock.PassiveClock
	// Tests replace these durations.
	loginTimeout, turnLength time.Duration
	// logins owns the goroutines of the SSH connections.
	logins sync.WaitGroup

	mu      sync.Mutex
	streams map[*stream]*list.Element // the values are the entries in the shares
	guests  map[guestKey]*guest       // nil after the gateway has stopped
}

// New returns a Gateway. It does not contact the server.
func New(c Config) (*Gateway, error) {
	trusted, err := proxy.ParseTrusted(c.TrustedProxies)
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
	return newGateway(deploymentSource, contractSource, login.Dial, trusted, cmp.Or(c.Limits, DefaultLimits()))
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
		limits: limits, loginTimeout: proxy.ConnectTimeout, turnLength: turnLength,
	}
	var errs []error
	for _, informer := range g.routes.informers() {
		errs = append(errs, informer.AddIndexers(cache.Indexers{indexName: namesOf}))
	}
	return g, errors.Join(errs...)
}

// Ready returns a channel that is closed when the caches have synced. Until then, every request gets 503.
func (g *Gateway) Ready() <-chan struct{} { return g.runner.Ready() }

// Run serves on the listener until ctx is canceled, and then closes all connections. Call it only once.
func (g *Gateway) Run(ctx context.Context, listener net.Listener) error {
	ctx, stop := context.WithCancel(klog.NewContext(ctx, klog.FromContext(ctx).WithName("infra-gateway")))
	defer stop()
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	server, served := proxy.NewServer(requests, g), make(chan error, 1)
	server.BufferMiB, server.StallTimeout = g.limits.BufferMiB, g.limits.StallTimeout
	go func() {
		defer stop()
		err := server.Serve(listener)
		if ctx.Err() != nil {
			err = nil
		}
		served <- err
	}()
	loop := &framework.Loop[key]{Factories: g.factories, Reconcile: g.sweep}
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
	g.guests = nil
	g.mu.Unlock()
	g.logins.Wait()
	return errors.Join(err, <-served)
}

// stream is a request that is queued or being forwarded.
type stream struct {
	visit
	route  *v1alpha1.Route
	guest  *guest
	site   *site
	cancel context.CancelCauseFunc
}

// open admits a request and registers its stream. It holds the lock while it reads the caches, so the
// sweep that follows a change finds every stream that was admitted before that change.
func (g *Gateway) open(ctx context.Context, s *stream) *proxy.Error {
	g.mu.Lock()
	defer g.mu.Unlock()
	contract, route, refusal := g.routes.resolve(s.visit, g.clock.Now())
	switch {
	case refusal != nil:
		return refusal
	case g.guests == nil:
		return errNotReady
	}
	k := keyOf(contract)
	if g.guests[k] == nil {
		g.guests[k] = g.newGuest(ctx, contract)
		g.runner.Queue.Add(key{})
	}
	s.route, s.guest, s.site = route, g.guests[k], g.guests[k].site(s.host)
	if !g.admit(s) {
		return errBusy
	}
	return nil
}

func (g *Gateway) release(s *stream) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(s)
}

// sweep closes each stream that would not be admitted now, and each connection to a guest that has lost
// its routes. It reads only the caches, so an API outage closes nothing.
func (g *Gateway) sweep(context.Context, key) (requeueAt time.Time, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.clock.Now()
	for s := range g.streams {
		if contract, route, refusal := g.routes.resolve(s.visit, now); refusal != nil {
			g.end(s, refusal)
		} else if route.Port != s.route.Port || keyOf(contract) != s.guest.key {
			g.end(s, errNoGuest)
		}
	}
	for k, guest := range g.guests {
		for host, site := range guest.sites {
			if contract := g.routes.guestFor(host); contract == nil || keyOf(contract) != k {
				site.proxy.Close()
				delete(guest.sites, host)
			}
		}
		if len(guest.sites) == 0 {
			guest.close()
			delete(g.guests, k)
		}
	}
	if len(g.guests) > 0 {
		requeueAt = time.Now().Add(sweepInterval)
	}
	return requeueAt, nil
}
