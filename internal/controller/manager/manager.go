// Package manager assembles the controllers and runs them as a group. The infra-controller command
// and the package named "installation" both use this package, so each controller is wired up in
// only one place.
package manager

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/check"
	"socialweb.computer/infra-apiserver/internal/controller/delivery"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/controller/infra"
	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/kcp/export"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Config selects and configures the controllers. The zero value runs none and allows no private addresses.
type Config struct {
	// Server is the API server. Contracts is the server of the ComputeContracts, if they are stored
	// on a different server.
	Server, Contracts *rest.Config
	// Workspaces makes the controllers reconcile all workspaces.
	Workspaces bool
	// Workers is the number of objects that each controller reconciles concurrently. If it is zero,
	// each controller uses its own default.
	Workers int
	// Recorder receives Events. If it is nil, changes are only logged.
	Recorder events.EventRecorder
	// Network configures how the requester and the bidder reach other accounts.
	Network Network

	// Deployments enables the controller that requests and releases contracts.
	Deployments bool
	// GatewayURL is the value of status.gatewayURL in deployments. It is empty if no gateway runs.
	GatewayURL string
	// GatewayPorts is the source of status.tcpRoutes. It is nil if no gateway runs.
	GatewayPorts infra.GatewayPorts
	// KCP, if set, reports which workspaces have been removed.
	KCP *export.Client
	// Clock measures the deadlines of deployments. It defaults to the real clock.
	Clock clock.WithTicker

	// Requester, if set, enables the requester, and the controllers for deliveries, checks and backups.
	Requester *requester.Rules
	// Secrets supplies the Secrets that guests receive, and those that describe backup storage.
	Secrets requester.Secrets
	// Backups configures the backup controller.
	Backups Backups

	// Bidder enables the bidder.
	Bidder bool
	// Relay, if set, publishes the guests' ports. The bidder does not bid while the relay is unavailable.
	Relay *relay.Tunnel
	// Unavailable is optional. It returns a warning if the bidder must not bid now, and nil
	// otherwise. It covers problems other than an unavailable relay.
	Unavailable func() *bidder.Warning

	// Providers, if set, enables the hosting controller. The caller must close the providers after
	// Run has returned.
	Providers Providers
	// Host is the name of the machine that has the providers' disks.
	Host string

	// Notify, if set, enables the notifier. It reports the problems of the kinds that the other controllers use.
	Notify *notifier.Receivers
}

// Backups configures where guests' data is backed up.
type Backups struct {
	// Dir is an existing directory. If it is empty, each contract with data requires an S3 bucket.
	Dir string
	// S3Config is an optional directory whose files describe the default bucket.
	S3Config string
	// WorkspaceMaxBytes limits the default location of each workspace except the default one. Zero means no limit.
	WorkspaceMaxBytes int64
	// AllowPrivate allows S3 servers at loopback, link-local and private addresses.
	AllowPrivate bool
}

// Manager is a group of controllers.
type Manager struct {
	// Requester and Bidder are nil if they are not enabled.
	Requester *requester.Controller
	Bidder    *bidder.Controller

	controllers []controller
	informers   *framework.Informers
	guests      guestlogin.Guests
	network     *market.Network
	handles     *atproto.Handles
	relay       *relay.Tunnel
	ready       chan struct{}
}

type controller interface {
	Run(ctx context.Context) error
	Ready() <-chan struct{}
}

// ownShortage implements requester.Config.OwnShortage.
func (m *Manager) ownShortage(workspace, did, without string, size *socialweb.MarketRfp_Size) string {
	if m.Bidder == nil {
		return ""
	}
	return m.Bidder.Shortage(workspace, did, without, size)
}

// New creates the controllers, but does not start them.
func New(ctx context.Context, c Config) (*Manager, error) {
	m := &Manager{ready: make(chan struct{})}
	informers, err := framework.NewInformers(c.Server, c.Contracts, c.Workspaces)
	if err != nil {
		return nil, err
	}
	m.informers = informers
	var errs []error
	add := func(created controller, err error) {
		m.controllers, errs = append(m.controllers, created), append(errs, err)
	}
	if c.Deployments {
		add(infra.New(infra.Config{
			Server: c.Server, Contracts: c.Contracts, Workspaces: c.Workspaces, Workers: c.Workers, Recorder: c.Recorder, KCP: c.KCP, Clock: c.Clock,
			GatewayURL: c.GatewayURL, GatewayPorts: c.GatewayPorts, Informers: informers,
		}))
	}
	if c.Requester != nil || c.Bidder {
		m.network = c.Network.connect()
	}
	if c.Requester != nil {
		contracts := cmp.Or(c.Contracts, c.Server)
		clients, err := framework.NewClients(contracts, c.Workspaces)
		if err != nil {
			return nil, err
		}
		m.guests.Dial = guestlogin.Login{Contracts: clients, Dialer: pdsnet.NewDialer(c.Requester.AllowPrivate)}.Dial
		m.Requester, err = requester.New(requester.Config{
			Server: c.Server, Contracts: c.Contracts, Workspaces: c.Workspaces, Workers: c.Workers, Recorder: c.Recorder,
			Network: m.network, Rules: *c.Requester, Secrets: c.Secrets, Informers: informers, Guests: &m.guests, OwnShortage: m.ownShortage,
		})
		add(m.Requester, err)
		var backups *backup.Controller
		checks, err := check.New(check.Config{
			Contracts: contracts, Workspaces: c.Workspaces, Informers: informers, Guests: &m.guests,
			ProjectUpdated: func(cc *v1alpha1.ComputeContract) { backups.Outdated(cc) },
		})
		add(checks, err)
		// The backup controller keeps its own number of workers, because each worker holds a transfer's buffers.
		backups, err = backup.New(backup.Config{
			Server: c.Server, Contracts: c.Contracts, Workspaces: c.Workspaces, Recorder: c.Recorder, Secrets: c.Secrets, Informers: informers, Guests: &m.guests,
			Directory: c.Backups.Dir, S3Config: c.Backups.S3Config, WorkspaceMaxBytes: c.Backups.WorkspaceMaxBytes, AllowPrivateStorage: c.Backups.AllowPrivate,
			ReadOffers: c.Bidder,
			ReadReport: func(ctx context.Context, cc *v1alpha1.ComputeContract, conn *client.Client) {
				checks.ReadReport(ctx, cc, conn)
			},
		})
		add(backups, err)
		add(delivery.New(delivery.Config{
			Contracts: contracts, Workspaces: c.Workspaces, Informers: informers, Guests: &m.guests, Secrets: c.Secrets, Bidders: m.Requester.Bidders,
			SecretDelivered: backups.Outdated,
		}))
	}
	c.Providers.logWarnings(ctx)
	if c.Bidder {
		m.Bidder, err = bidder.New(bidder.Config{
			Server: c.Server, Workspaces: c.Workspaces, Workers: c.Workers, Network: m.network, Warning: c.Providers.warning, Unreachable: c.unreachable,
			Informers: informers,
		})
		m.relay = c.Relay
		add(m.Bidder, err)
	}
	if len(c.Providers) > 0 {
		config := hosting.Config{Server: c.Server, Workspaces: c.Workspaces, Workers: c.Workers, Host: c.Host, Providers: c.Providers, Informers: informers}
		if m.network != nil { // Otherwise this process contacts no other account, and logs only DIDs.
			m.handles = c.Network.handles()
			config.Handle = func(ctx context.Context, did string) string { return m.handles.Lookup(ctx, []string{did})[did] }
		}
		add(hosting.New(config))
	}
	if c.Notify != nil {
		add(notifier.New(notifier.Config{
			Server: c.Server, Informers: informers, Receivers: *c.Notify,
			Renting: c.Deployments || c.Requester != nil,
			Hosting: c.Bidder || len(c.Providers) > 0,
		}))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return m, nil
}

// unreachable implements bidder.Config.Unreachable.
func (c *Config) unreachable() *bidder.Warning {
	if c.Unavailable != nil {
		if warning := c.Unavailable(); warning != nil {
			return warning
		}
	}
	if c.Relay == nil {
		return nil
	}
	switch err := c.Relay.Err(); {
	case errors.Is(err, relay.ErrPortTaken):
		return &bidder.Warning{Reason: "RelayPortTaken", Message: err.Error()}
	case err != nil:
		return &bidder.Warning{Reason: "RelayUnavailable", Message: err.Error()}
	}
	return nil
}

// Ready returns a channel that is closed when the caches of all controllers have synced.
func (m *Manager) Ready() <-chan struct{} { return m.ready }

// Run runs the controllers until ctx is canceled or one of them fails, and waits for all of them to stop.
func (m *Manager) Run(ctx context.Context) error {
	defer m.guests.Close()
	if m.network != nil {
		defer m.network.Wait()
	}
	if m.handles != nil {
		defer m.handles.Close()
	}
	g, ctx := errgroup.WithContext(ctx)
	m.informers.StartWithContext(ctx)
	for _, c := range m.controllers {
		g.Go(func() error { return c.Run(ctx) })
	}
	if m.relay != nil {
		g.Go(func() error {
			m.relay.Run(ctx, m.Bidder.Refresh)
			return nil
		})
	}
	g.Go(func() error {
		for _, c := range m.controllers {
			select {
			case <-c.Ready():
			case <-ctx.Done():
				return nil
			}
		}
		close(m.ready)
		<-ctx.Done()
		return nil
	})
	return g.Wait()
}
