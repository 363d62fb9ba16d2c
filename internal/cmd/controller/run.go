package controller

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/events"
	_ "k8s.io/component-base/metrics/prometheus/clientgo" // metrics of calls, queues and elections
	_ "k8s.io/component-base/metrics/prometheus/version"  // which version it is
	klog "k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/controller/manager"
	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/kcp/export"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/scheme"
)

// Run runs the controllers whenever this replica is the leader. The gateway runs without an election.
// Run returns nil after ctx is canceled. After an error, the process must exit, because controllers
// may still be running.
func Run(ctx context.Context, o *Options) (err error) {
	if err := o.Validate(); err != nil {
		return err
	}
	if err := o.Market.resolveAccounts(ctx, o.Market.identities()); err != nil {
		return err
	}
	host, err := o.config(o.Kubeconfig)
	if err != nil {
		return err
	}
	cluster, err := kubernetes.NewForConfig(host)
	if err != nil {
		return fmt.Errorf("host cluster: %w", err)
	}
	c, err := o.managerConfig(host, cluster)
	if err != nil {
		return err
	}
	recorder, endEvents, err := o.recorder(ctx, cluster)
	if err != nil {
		return err
	}
	defer endEvents()
	c.Recorder = recorder
	requester.RegisterMetrics()
	backup.RegisterMetrics()
	hosting.RegisterMetrics()
	notifier.RegisterMetrics()
	defer func() {
		if !errors.Is(err, errStuck) { // Close could wait for the call in which a controller is stuck.
			err = errors.Join(err, c.Providers.Close())
		}
	}()
	if o.runs(Hosting) {
		if err := o.Market.addProviders(c, host); err != nil {
			return err
		}
	}
	health := &health{}
	if o.Gateway.Listen == "" {
		return o.runControllers(ctx, cluster, health, c)
	}
	ports, err := o.tcpPorts()
	if err != nil {
		return err
	}
	c.GatewayPorts = ports
	g, err := gateway.New(gateway.Config{
		Server: c.Server, Contracts: c.Contracts, TrustedProxies: o.Gateway.TrustedProxies, CookieDomains: o.Gateway.CookieDomains,
		Limits: o.Gateway.Limits, Ports: ports,
		AllowPrivate: o.Market.AllowPrivateGuests,
	})
	if err != nil {
		return err
	}
	listener, err := gateway.Listen(ctx, o.Gateway.Listen, "--gateway-listen")
	if err != nil {
		return err
	}
	klog.FromContext(ctx).Info("Serving routes", "address", listener.Addr().String())
	health.gateway = g.Ready()
	running, ctx := errgroup.WithContext(ctx)
	running.Go(func() error { return g.Run(ctx, listener) })
	running.Go(func() error { return o.runControllers(ctx, cluster, health, c) })
	return running.Wait()
}

// runControllers serves the health endpoint, and runs the controllers while this replica is the leader.
func (o *Options) runControllers(ctx context.Context, cluster kubernetes.Interface, health *health, c *manager.Config) error {
	// The first controllers are created before the election, so that a standby also reports a wrong configuration.
	controllers, err := manager.New(ctx, *c)
	if err != nil {
		return err
	}
	endServing, err := health.serve(ctx, o.HealthAddress)
	if err != nil {
		return err
	}
	defer endServing()
	run := func(ctx context.Context) (err error) {
		if controllers == nil {
			if controllers, err = manager.New(ctx, *c); err != nil {
				return err
			}
		}
		// The next term gets new controllers, because another leader can outdate what these remember.
		defer func() { controllers = nil }()
		health.controllers.Store(new(controllers.Ready()))
		defer health.controllers.Store(nil)
		return controllers.Run(ctx)
	}
	if !o.Election.LeaderElect {
		return run(ctx)
	}
	return lead(ctx, cluster, &o.Election, run)
}

// config loads a kubeconfig file. If file is empty, it returns the in-cluster configuration.
func (o *Options) config(file string) (*rest.Config, error) {
	load := rest.InClusterConfig
	if file != "" {
		load = func() (*rest.Config, error) { return clientcmd.BuildConfigFromFlags("", file) }
	}
	c, err := load()
	if errors.Is(err, rest.ErrNotInCluster) {
		return nil, errors.New("--kubeconfig is required outside a pod: specify the kubeconfig of the host cluster " +
			"(infra-apiserver dev runs its own controller)")
	}
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %q: %w", file, err)
	}
	c.QPS, c.Burst = o.QPS, o.Burst
	return rest.AddUserAgent(c, programName), nil
}

// managerConfig returns the configuration of the controllers, without the providers. The
// controllers reach the API through the host cluster, unless the options name another kubeconfig.
func (o *Options) managerConfig(host *rest.Config, cluster kubernetes.Interface) (*manager.Config, error) {
	m := &o.Market
	c := &manager.Config{
		Server: host, Workspaces: o.Workspaces, Workers: o.Workers, Deployments: o.runs(Deployments), Bidder: o.runs(Bidder),
		Network:   manager.Network{AllowPrivate: m.AllowPrivatePDS, PLCURL: m.PLCURL, Jetstream: m.Events, DisablePublicJetstream: m.DisablePublicJetstream},
		Providers: manager.Providers{}, Notify: &o.Notify,
	}
	if o.Gateway.Listen != "" {
		c.GatewayURL = gateway.PublicURL
	}
	var errs []error
	for _, f := range []struct {
		file string
		to   **rest.Config
	}{{o.ServerKubeconfig, &c.Server}, {o.ContractsKubeconfig, &c.Contracts}} {
		if f.file == "" {
			continue
		}
		var err error
		*f.to, err = o.config(f.file)
		errs = append(errs, err)
	}
	if o.KCPKubeconfig != "" {
		var err error
		if c.KCP, err = export.Load(o.KCPKubeconfig, o.KCPExport); err != nil {
			errs = append(errs, fmt.Errorf("--kcp-kubeconfig: %w", err))
		}
	}
	if o.runs(Requester) {
		price, err := market.ParsePrice(m.MaxPrice)
		errs = append(errs, err)
		c.Requester, c.Secrets = &requester.Rules{Bidders: m.Bidders, MaxPrice: price, AllowPrivate: m.AllowPrivateGuests}, o.secrets(c, cluster)
		c.Backups = manager.Backups{Dir: m.BackupDir, S3Config: m.BackupS3Config, WorkspaceMaxBytes: m.WorkspaceMaxBackupBytes, AllowPrivate: m.AllowPrivateBackupStorage}
	}
	return c, errors.Join(errs...)
}

// recorder returns the Event recorder, which is nil if Events are disabled.
func (o *Options) recorder(ctx context.Context, cluster kubernetes.Interface) (recorder events.EventRecorder, end func(), err error) {
	if !o.Events {
		return nil, func() {}, nil
	}
	b := events.NewBroadcaster(&events.EventSinkImpl{Interface: cluster.EventsV1()})
	if err := b.StartRecordingToSinkWithContext(ctx); err != nil {
		b.Shutdown()
		return nil, nil, fmt.Errorf("events: %w", err)
	}
	return b.NewRecorder(scheme.Scheme, programName), b.Shutdown, nil
}
