package dev

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Market describes the components between a requested contract and its guest.
type Market struct {
	// Rules enables the requester.
	Rules *requester.Rules
	// Providers enables the bidder and the hosting controller. The server closes them when it stops.
	Providers map[string]*supervisor.Provider
	// Host is the name of the machine that has the providers' disks, and Warnings the limits of their isolation.
	Host     string
	Warnings map[string]bidder.Warning
	// Relay, if set, publishes the guests' ports.
	Relay *relay.Tunnel
	// Unavailable, if set, returns why the host must not bid now, or nil.
	Unavailable func() *bidder.Warning
	// Tasks run as long as the controllers do.
	Tasks []func(context.Context, Running)
	// Offer names the ComputeOffer for which the start waits, or is empty.
	Offer string
	// Summary is printed when the controllers have started.
	Summary string
}

// Running gives a task access to the running components.
type Running struct {
	Server *rest.Config
	// Requester and Bidder are nil if they are not enabled.
	Requester *requester.Controller
	Bidder    *bidder.Controller
}

// marketControllers runs a Market.
type marketControllers struct {
	Market
	run     []func(context.Context) error
	readies []<-chan struct{}
	network *market.Network
	ended   chan error
}

// startMarket runs the requester, the bidder and the hosting controller until end is called.
func (g *marketControllers) startMarket(ctx context.Context, steps *Steps, server *rest.Config, p *pds, o *Options) (end func() error, err error) {
	end = g.close
	err = steps.Do(ctx, "guests", func(ctx context.Context) (string, error) {
		if err := g.configure(ctx, server, p, o); err != nil {
			return "", err
		}
		if err := g.addControllers(server, p, o); err != nil {
			return "", err
		}
		end = g.start(ctx)
		if err := g.ready(ctx); err != nil || g.Offer == "" {
			return g.Summary, err
		}
		problem, err := published(ctx, server, g.Offer)
		return g.Summary + problem, err
	})
	if err != nil {
		return nil, errors.Join(err, end())
	}
	return end, nil
}

func (g *marketControllers) configure(ctx context.Context, server *rest.Config, p *pds, o *Options) error {
	if o.Service != nil {
		return o.Service.Apply(ctx, server)
	}
	return o.configureGuests(ctx, server, p, &g.Market)
}

// close closes the providers. A second call does nothing.
func (g *marketControllers) close() error {
	var errs []error
	for _, p := range g.Providers {
		errs = append(errs, p.Close())
	}
	g.Providers = nil
	return errors.Join(errs...)
}

// addControllers creates the controllers, but does not start them.
func (g *marketControllers) addControllers(server *rest.Config, p *pds, o *Options) error {
	ids, keys, client := p.ids, p.keys, pdsnet.NewHTTPClient(o.allowPrivate())
	if ids == nil {
		ids = &atproto.DIDResolver{PLCURL: p.plc, HTTP: client}
	}
	if keys == nil {
		keys = atproto.NewKeys(ids, nil)
	}
	g.network = market.NewNetwork(market.NetworkConfig{
		Identities: ids, Keys: keys, HTTP: client, Dialer: pdsnet.NewDialer(o.allowPrivate()),
		Jetstream: o.Jetstream, DisablePublicJetstream: o.DisablePublicJetstream,
	})
	running := &Running{Server: server}
	for _, task := range g.Tasks {
		g.run = append(g.run, func(ctx context.Context) error {
			task(ctx, *running)
			return nil
		})
	}
	if g.Rules != nil {
		asks, err := requester.New(requester.Config{
			Server: server, Workspaces: true, Network: g.network, Rules: *g.Rules,
			Secrets: requester.DirectorySecrets(filepath.Join(o.DataDir, "secrets")),
		})
		if err != nil {
			return err
		}
		running.Requester = asks
		g.run, g.readies = append(g.run, asks.Run), append(g.readies, asks.Ready())
	}
	if len(g.Providers) == 0 {
		return nil
	}
	bids, err := bidder.New(bidder.Config{Server: server, Workspaces: true, Network: g.network, Warnings: g.Warnings, Unreachable: g.unreachable})
	if err != nil {
		return err
	}
	running.Bidder = bids
	providers := map[string]provider.Provider{}
	for name, p := range g.Providers {
		providers[name] = p
	}
	hosts, err := hosting.New(hosting.Config{Server: server, Workspaces: true, Host: g.Host, Providers: providers})
	if err != nil {
		return err
	}
	g.run, g.readies = append(g.run, bids.Run, hosts.Run), append(g.readies, bids.Ready(), hosts.Ready())
	if g.Relay != nil {
		g.run = append(g.run, func(ctx context.Context) error {
			g.Relay.Run(ctx, bids.Refresh)
			return nil
		})
	}
	return nil
}

// unreachable implements bidder.Config.Unreachable.
func (g *marketControllers) unreachable() *bidder.Warning {
	if g.Unavailable != nil {
		if warning := g.Unavailable(); warning != nil {
			return warning
		}
	}
	if g.Relay == nil {
		return nil
	}
	switch err := g.Relay.Err(); {
	case errors.Is(err, relay.ErrPortTaken):
		return &bidder.Warning{Reason: "RelayPortTaken", Message: err.Error()}
	case err != nil:
		return &bidder.Warning{Reason: "RelayUnavailable", Message: err.Error()}
	}
	return nil
}

// start starts the controllers. end stops them and closes the providers.
func (g *marketControllers) start(ctx context.Context) (end func() error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	g.ended = make(chan error, len(g.run))
	for _, run := range g.run {
		go func() { g.ended <- run(ctx) }()
	}
	return func() error {
		cancel()
		var errs []error
		for range g.run {
			errs = append(errs, <-g.ended)
		}
		g.network.Wait()
		return errors.Join(append(errs, g.close())...)
	}
}

// ready waits until the caches of all controllers have synced.
func (g *marketControllers) ready(ctx context.Context) error {
	for _, r := range g.readies {
		select {
		case <-r:
		case <-ctx.Done():
			return ctx.Err()
		case err := <-g.ended:
			g.ended <- err
			return fmt.Errorf("a controller stopped unexpectedly: %w", err)
		}
	}
	return nil
}
