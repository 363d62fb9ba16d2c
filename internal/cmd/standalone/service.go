package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/manager"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/machines"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// name is the name of the ComputeOffer and of its host. It does not depend on the machine, so that the data
// directory can move.
const name = "standalone"

// checkCredentialsDir returns an error unless the data directory belongs to an installation.
func (c *cli) checkCredentialsDir(config *Config) error {
	_, err := os.Stat(config.path(credentialsDir))
	if errors.Is(err, fs.ErrPermission) {
		return needsSudo(config.DataDir)
	} else if err != nil {
		return fmt.Errorf("dataDir %q contains no credentials: mount its volume, restore a backup, or run %s (%w)", config.DataDir, c.command("login"), err)
	}
	return nil
}

// serve runs the service until ctx is canceled. Guests keep running after it returns.
func serve(ctx context.Context, cli *cli, c *Config, out io.Writer) (err error) {
	if err := cli.checkCredentialsDir(c); err != nil {
		return err
	}
	// Hide this variable from the API server. Otherwise, the API server would tell systemd that the
	// service is ready before the controllers have started.
	const notifyVariable = "NOTIFY_SOCKET"
	socket := os.Getenv(notifyVariable)
	if err := os.Unsetenv(notifyVariable); err != nil {
		return err
	}
	in, err := installation.Open(ctx, installation.Config{
		DataDir: c.DataDir, BackupDir: c.BackupDir, Database: c.Database, Port: c.port(), PortSetting: "port", Steps: installation.NewSteps(out, clock.RealClock{}),
	})
	if errors.Is(err, installation.ErrLocked) {
		return fmt.Errorf("dataDir %q is in use: stop the service or the backup that is running", c.DataDir)
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()

	// On a full disk, the store can start only after the reserve has been released.
	space := &reserve{dir: c.DataDir, space: diskSpace, forGuests: c.Offer != nil && !c.Offer.properties().Processes}
	space.adjust(ctx, true)
	if err := atomicfile.WritePrivate(c.path(appliedFile), []byte(c.digest())); err != nil {
		_ = os.Remove(c.path(appliedFile)) // an outdated file would make the status command ask for a restart
	}
	_ = os.Remove(c.path(gatewayFile)) // the file describes the previous run, if it exists
	var front *installation.Gateway
	if c.Gateway != nil {
		if front, err = c.openGateway(ctx); err != nil {
			return err
		}
		defer front.Close()
	}
	components, err := c.components(front)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, components.Controllers.Providers.Close()) }()
	components.Controllers.Unavailable = space.problem.Load
	components.Tasks = append(components.Tasks, space.run, (&reloader{path: cli.configPath(), applied: c}).run)
	components.Ready = func(info installation.Info) {
		if err := atomicfile.WritePrivate(c.path(endpointFile), []byte(info.Etcd)); err != nil {
			klog.FromContext(ctx).Error(err, "Backups will fail while the service runs")
		}
		if err := notifyReady(ctx, socket); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to notify systemd")
		}
	}
	if err := in.StartStore(ctx); err != nil {
		return err
	}
	c.replaceMainPassword(ctx)
	return in.Serve(ctx, components)
}

// notifyReady tells systemd that the service has started, if socket is not empty. See sd_notify(3).
func notifyReady(ctx context.Context, socket string) error {
	if socket == "" {
		return nil
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "unixgram", socket)
	if err != nil {
		return err
	}
	_, err = io.WriteString(conn, "READY=1\n")
	return errors.Join(err, conn.Close())
}

// checkNoRentedGuests returns an error if the installation currently rents guests. If the service
// ran without a requester, it would send no heartbeats, and the hosts would delete those guests.
func checkNoRentedGuests(ctx context.Context, server *rest.Config) error {
	client, err := typed.NewForConfig(server)
	if err != nil {
		return err
	}
	contracts, err := client.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range contracts.Items {
		if c := &contracts.Items[i]; c.Status.Attempt != nil && !c.Status.Phase.Finished() {
			return fmt.Errorf("the configuration has no request section, but ComputeContract %s has a guest that would be deleted without "+
				"heartbeats: add request: {bidders: []}, and delete the deployments before you remove it again", c.Name)
		}
	}
	return nil
}

func (c *Config) port() int { return cmp.Or(c.Port, installation.DefaultPort) }

func (c *Config) listenAddress() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(c.port())) }

// components returns the configuration of the components that the service runs. It also creates the
// provider. The gateway can be nil.
func (c *Config) components(front *installation.Gateway) (installation.Components, error) {
	components := installation.Components{Gateway: front, DID: c.Account, ConfigureRepo: c.configureRepo, Apply: c.apply}
	controllers := &components.Controllers
	controllers.Network = manager.Network{
		AllowPrivate: c.AllowPrivateAddresses, PLCURL: c.PLCURL, Jetstream: c.MarketEvents, DisablePublicJetstream: c.DisablePublicJetstream,
	}
	controllers.Notify = c.receivers()
	if front != nil {
		controllers.GatewayURL = gateway.PublicURL
	}
	var roles []string
	if r := c.Request; r != nil {
		price, err := market.ParsePrice(cmp.Or(r.MaxPrice, "0"))
		if err != nil {
			return components, err
		}
		private := c.AllowPrivateAddresses || c.hostsPrivately()
		controllers.Deployments, controllers.Requester = true, &requester.Rules{Bidders: r.Bidders, MaxPrice: price, AllowPrivate: private}
		controllers.Backups.S3Config = c.BackupS3Config
		controllers.Backups.AllowPrivate = c.AllowPrivateAddresses
		roles = append(roles, "requested from "+describe(r.Bidders))
	}
	if c.Offer != nil {
		if err := c.addHost(controllers, publicPorts(front)); err != nil {
			return components, err
		}
		components.Offer = name
		roles = append(roles, "offered to "+describe(c.Offer.Requesters))
	}
	components.Summary = strings.Join(roles, "; ")
	return components, nil
}

// configureRepo sets the AtprotoRepo fields that depend on the configuration. If the service only
// offers guests, it does not show the account's deployments as objects or request their guests.
// Another installation of the same account may be responsible for those deployments.
func (c *Config) configureRepo(spec *v1alpha1.AtprotoRepoSpec) {
	installation.ReplaceFirehose(spec)
	requests := c.Request != nil
	if spec.Execution != "" && spec.Default == requests {
		return // The owner may have set ObserveOnly because the password has leaked.
	}
	spec.Default, spec.Execution = requests, v1alpha1.ExecutionObserveOnly
	if requests {
		spec.Execution = v1alpha1.ExecutionFollow
	}
}

// apply implements installation.Components.Apply.
func (c *Config) apply(ctx context.Context, server *rest.Config) error {
	if c.Request == nil {
		if err := checkNoRentedGuests(ctx, server); err != nil {
			return err
		}
	}
	return c.applyOffer(ctx, server)
}

func describe(accounts []string) string { return cmp.Or(strings.Join(accounts, ", "), "nobody") }

// addHost adds the provider and the relay.
func (c *Config) addHost(m *manager.Config, gatewayPorts []uint16) error {
	o, kind := c.Offer, c.Offer.provider()
	config := machinehost.Config{
		Config:     supervisor.Config{Dir: c.path(kind), ReserveFile: c.path(guestReserveFile)},
		Advertised: c.computeOffer().Spec.Address, TolerateMissingPrograms: true, GatewayPorts: gatewayPorts,
	}
	if o.Address != "" {
		config.Address = "0.0.0.0"
	}
	if o.Relay != nil {
		key, err := os.ReadFile(c.path(relayKeyFile))
		if err != nil {
			return fmt.Errorf("offer.relay: %w: copy the private key for the relay to that file", err)
		}
		tunnel, err := o.relayConfig(key)
		if err != nil {
			return fmt.Errorf("%s: %w", c.path(relayKeyFile), err)
		}
		tunnel.Dial = machinehost.Dialer(machinehost.DefaultFirstUID)
		tunnel.Owner = func(port int) string { return supervisor.PortOwner(c.path(kind), port) }
		m.Relay = relay.New(tunnel, func() ([]int, error) { return supervisor.ClaimedPorts(c.path(kind)) })
		config.ReservePort, config.PublicAddress = m.Relay.Reserve, m.Relay.PublicAddress
	}
	guests, err := c.newProvider(config)
	if err != nil {
		return err
	}
	m.Host, m.Bidder, m.Providers = name, true, manager.Providers{kind: guests}
	return nil
}

// newProvider returns the offer's provider.
func (c *Config) newProvider(config machinehost.Config) (*supervisor.Provider, error) {
	o := c.Offer
	first, last, err := parsePorts(o.Ports)
	if err != nil {
		return nil, err
	}
	config.Ports = [2]int{first, last + 1}
	if o.SharedPorts != "" {
		if config.SharedPorts[0], config.SharedPorts[1], err = parsePorts(o.SharedPorts); err != nil {
			return nil, err
		}
	}
	if config.Agent, err = supervisor.FindAgent(""); err != nil {
		return nil, err
	}
	if o.properties().Processes {
		return local.New(config.Config, c.Account)
	}
	if err := o.machineOptions().ApplyTo(&config, machineKey); err != nil {
		return nil, err
	}
	return machines.New(o.provider(), config)
}

// relayConfig returns the relay's configuration for a validated offer and a private key. The
// relay's host key is nil until the setup command has pinned it.
func (o *Offer) relayConfig(key []byte) (c relay.Config, err error) {
	c.Server, _ = relay.ParseServer(o.Relay.Server)
	c.HostKey, _, _, _, _ = ssh.ParseAuthorizedKey([]byte(o.Relay.HostKey))
	c.FirstPort, c.LastPort, _ = parsePorts(o.Ports)
	c.Key, err = relay.ParseKey(key)
	return c, err
}

// computeOffer returns the object for the offer section.
func (c *Config) computeOffer() *hosting.ComputeOffer {
	o, address := c.Offer, c.Offer.Address
	if o.Relay != nil {
		server, _ := relay.ParseServer(o.Relay.Server) // validate reports the error
		address = server.Host
	}
	return &hosting.ComputeOffer{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: hosting.ComputeOfferSpec{
		RepoRef: hosting.RepoReference{Name: installation.RepoName}, Provider: o.provider(), Address: address, Requesters: o.Requesters,
		Images: o.images(installation.DefaultImage()), Capacity: o.Capacity, LargestGuest: o.LargestGuest, WarmPool: o.WarmPool, Price: o.Price,
		GuestsPerRequester: o.GuestsPerRequester, KeepUnreachableSeconds: o.KeepUnreachableSeconds, KeepEndedSeconds: o.KeepEndedSeconds,
	}}
}

// offerClient returns the client with which the service writes its offer. It ignores the server's
// warning that the service overwrites edits.
func offerClient(server *rest.Config) (*hostingclient.HostingV1alpha1Client, error) {
	config := rest.CopyConfig(server)
	config.WarningHandlerWithContext = rest.NoWarnings{}
	return hostingclient.NewForConfig(config)
}

// hasDisks reports whether an offer's provider may have guests, a warm pool or kept disks.
func (c *Config) hasDisks(offer *hosting.ComputeOffer) bool {
	dirs, err := supervisor.GuestDirs(c.path(offer.Spec.Provider))
	return offer.Status.Guests > 0 || len(dirs) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist)
}

// applyOffer makes the ComputeOffer match the configuration, but leaves its drain setting
// unchanged. It refuses a change that would leave guests without a controller.
func (c *Config) applyOffer(ctx context.Context, server *rest.Config) error {
	client, err := offerClient(server)
	if err != nil {
		return err
	}
	offers := client.ComputeOffers()
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		offer, err := offers.Get(ctx, name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err) && c.Offer == nil:
			return nil
		case apierrors.IsNotFound(err):
			_, err = offers.Create(ctx, c.annotated(c.computeOffer()), metav1.CreateOptions{FieldManager: name})
			return err
		case err != nil:
			return err
		case c.Offer == nil:
			return fmt.Errorf("the configuration no longer has the offer with provider %s, which may have guests: undo the change, start the service, "+
				"run kubectl delete computeoffer %s, and then change the configuration again", offer.Spec.Provider, name)
		case c.Offer.provider() != offer.Spec.Provider && c.hasDisks(offer):
			return fmt.Errorf("offer.provider %s: the provider %s still has guests or kept disks: undo the change, start the service, wait until "+
				"kubectl infra host lists neither, and then change the configuration again", c.Offer.provider(), offer.Spec.Provider)
		}
		drain := offer.Spec.Drain
		offer.Spec = c.computeOffer().Spec
		offer.Spec.Drain = drain
		_, err = offers.Update(ctx, c.annotated(offer), metav1.UpdateOptions{FieldManager: name})
		return err
	})
}
