package installation

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	infraserver "socialweb.computer/infra-apiserver/internal/apiserver"
	"socialweb.computer/infra-apiserver/internal/controller/manager"
	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Components describes what Serve runs.
type Components struct {
	// DID identifies the installation's account. The account's credentials must already be in the
	// data directory.
	DID string
	// ConfigureRepo lets the caller set fields in the spec of the account's AtprotoRepo. It is
	// called for both a new and an existing object.
	ConfigureRepo func(*v1alpha1.AtprotoRepoSpec)
	// ConfigureServer, if set, changes the options of the API server.
	ConfigureServer func(*infraserver.Options)
	// Apply, if set, creates or updates other API objects before the controllers start.
	Apply func(ctx context.Context, server *rest.Config) error
	// Controllers configures the controllers. The API server also uses Controllers.Network. Serve
	// fills in the fields Server, Workspaces, Secrets, GatewayPorts and Backups.Dir.
	Controllers manager.Config
	// Gateway, if set, serves the routes of deployments.
	Gateway *Gateway
	// Tasks run as long as the controllers do.
	Tasks []func(context.Context, Running)
	// Offer, if set, names a ComputeOffer. Startup waits for that offer to become ready.
	Offer string
	// Summary describes the guests. It is printed when the controllers have started.
	Summary string
	// ShareKubeconfig, if set, is called with the path of the kubeconfig before the server starts.
	ShareKubeconfig func(path string)
	// Ready, if set, is called once everything has started.
	Ready func(Info)
}

// Running gives a task access to the running components.
type Running struct {
	// Server is the API server's loopback client configuration.
	Server *rest.Config
	// Controllers are the running controllers.
	Controllers *manager.Manager
}

// Info describes a running installation.
type Info struct {
	// Server is the base URL of the API server.
	Server string
	// Kubeconfig is the path of the administrator's kubeconfig.
	Kubeconfig string
	// Etcd is the store's endpoint in the format of --etcd-servers. It is empty if the store is a
	// PostgreSQL database.
	Etcd string
	// Gateway is the gateway's address as HOST:PORT, or empty.
	Gateway string
}

// Serve runs the API server and the controllers until ctx is canceled. It then stops them in
// reverse order and returns nil. An error means that a component did not start, or stopped by
// itself.
func (in *Installation) Serve(ctx context.Context, c Components) (err error) {
	dir, steps := in.config.DataDir, in.config.Steps
	info := Info{Server: "https://" + in.listener.Addr().String(), Kubeconfig: filepath.Join(dir, "admin.kubeconfig"), Etcd: in.etcd.Endpoint()}
	var pki localserver.PKI
	if err := steps.Do(ctx, "certificates", func(context.Context) (_ string, err error) {
		if pki, err = localserver.EnsurePKI(filepath.Join(dir, "pki")); err != nil {
			return "", err
		}
		return info.Kubeconfig, localserver.WriteKubeconfig(info.Kubeconfig, info.Server, pki)
	}); err != nil {
		return err
	}
	if c.ShareKubeconfig != nil {
		c.ShareKubeconfig(info.Kubeconfig)
	}

	ctx, running := newRunGroup(ctx)
	defer func() { err = running.stop(err) }()
	var server *rest.Config
	if err := steps.Do(ctx, "API server", func(ctx context.Context) (string, error) {
		s, err := in.newServer(pki, &c)
		if err != nil {
			return "", err
		}
		server = s.GenericAPIServer.LoopbackClientConfig
		running.start(ctx, "API server", s.Run)
		return info.Server, waitReady(ctx, server)
	}); err != nil {
		return err
	}
	if err := steps.Do(ctx, "AtprotoRepo "+RepoName, func(ctx context.Context) (string, error) {
		if err := EnsureRepo(ctx, server, RepoName, v1alpha1.AtprotoRepoSpec{DID: c.DID, Default: true}, c.ConfigureRepo); err != nil {
			return "", err
		}
		return WaitForRepo(ctx, server)
	}); err != nil {
		return err
	}
	if err := in.startControllers(ctx, running, server, &c); err != nil {
		return err
	}
	running.start(ctx, "status of HTTPS and the store", func(ctx context.Context) error {
		reportNoHTTPS(ctx, server, c.Gateway)
		reportStore(ctx, server, in.etcd.Usage)
		return nil
	})
	if c.Gateway != nil {
		info.Gateway = c.Gateway.Listener.Addr().String()
		if err := steps.Do(ctx, "gateway", func(ctx context.Context) (string, error) { return startGateway(ctx, running, server, &c) }); err != nil {
			return err
		}
	}
	steps.Done("kubectl --kubeconfig " + info.Kubeconfig + " get infras")
	if c.Ready != nil {
		c.Ready(info)
	}
	<-ctx.Done()
	return nil
}

// startControllers starts the controllers and waits until they are ready. There is only one
// process, so no leader is elected.
func (in *Installation) startControllers(ctx context.Context, running *runGroup, server *rest.Config, c *Components) error {
	if c.Apply != nil {
		if err := c.Apply(ctx, server); err != nil {
			return fmt.Errorf("guests: %w", err)
		}
	}
	config := c.Controllers
	config.Server, config.Workspaces = server, true
	config.Secrets = in.secrets
	if c.Gateway != nil {
		config.GatewayPorts = c.Gateway.Ports
	}
	if config.Requester != nil {
		config.Backups.Dir = in.backupDir(ctx)
	}
	controllers, err := manager.New(ctx, config)
	if err != nil {
		return err
	}
	running.start(ctx, "controller", controllers.Run)
	for _, task := range c.Tasks {
		running.start(ctx, "task", func(ctx context.Context) error {
			task(ctx, Running{Server: server, Controllers: controllers})
			return nil
		})
	}
	synced := func(ctx context.Context) error {
		select {
		case <-controllers.Ready():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if config.Deployments {
		if err := in.config.Steps.Do(ctx, "controller", func(ctx context.Context) (string, error) {
			return "requests and releases contracts", synced(ctx)
		}); err != nil {
			return err
		}
	}
	if c.Summary == "" {
		return nil
	}
	return in.config.Steps.Do(ctx, "guests", func(ctx context.Context) (string, error) {
		if err := synced(ctx); err != nil || c.Offer == "" {
			return c.Summary, err
		}
		problem, err := WaitForOffer(ctx, server, c.Offer)
		return c.Summary + problem, err
	})
}

// backupDir returns the directory for the backups of guests' data. It creates only the default
// directory, because a missing directory elsewhere may be on a volume that is not mounted. A failure
// does not prevent the start, because the guests still require heartbeats.
func (in *Installation) backupDir(ctx context.Context) string {
	if in.config.BackupDir != "" {
		return in.config.BackupDir
	}
	dir := DefaultBackupDir(in.config.DataDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		klog.FromContext(ctx).Error(err, "Guests cannot be backed up until you create the backup directory")
	}
	return dir
}
