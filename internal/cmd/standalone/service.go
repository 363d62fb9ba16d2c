package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"golang.org/x/crypto/ssh"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/relay"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// name is the name of the ComputeOffer and of its host. It does not depend on the machine, so that the data
// directory can move.
const name = "standalone"

// serve runs the service until ctx is canceled. Guests keep running.
func serve(ctx context.Context, c *Config, configPath string, out io.Writer) error {
	if _, err := os.Stat(c.path(credentialsDir)); err != nil {
		return fmt.Errorf("dataDir %q contains no credentials: mount its volume, or run infra-apiserver standalone restore or login (%w)", c.DataDir, err)
	}
	o := dev.NewOptions()
	o.DataDir, o.Port, o.Database, o.PLC, o.Out = c.DataDir, c.port(), c.Database, c.PLCURL, out
	o.Controller, o.Jetstream, o.DisablePublicJetstream = c.Request != nil, c.MarketEvents, c.DisablePublicJetstream
	o.Service = &dev.Service{DID: c.Account, AllowPrivate: c.AllowPrivateAddresses, Apply: c.apply}
	o.Service.Prepare = func(ctx context.Context, m *dev.Market) error {
		space := &reserve{dir: c.DataDir, space: diskSpace}
		space.adjust(ctx, true)
		m.Unavailable = space.problem.Load
		m.Tasks = append(m.Tasks, space.run, (&reloader{path: configPath, applied: c}).run)
		return c.prepare(ctx, m)
	}
	// The API server would notify systemd before the controllers have started.
	const notifyVariable = "NOTIFY_SOCKET"
	socket := os.Getenv(notifyVariable)
	if err := os.Unsetenv(notifyVariable); err != nil {
		return err
	}
	o.Ready = func(info dev.Info) {
		if err := dev.WritePrivate(c.path(endpointFile), []byte(info.Etcd)); err != nil {
			klog.FromContext(ctx).Error(err, "Backups will fail while the service runs")
		}
		if err := notifyReady(ctx, socket); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to notify systemd")
		}
	}
	if err := dev.Run(ctx, o); !errors.Is(err, dev.ErrLocked) {
		return err
	}
	return fmt.Errorf("dataDir %q is in use: stop the service or the backup that is running", c.DataDir)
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

// checkNoRentedGuests returns an error if guests depend on a requester, without which their hosts would delete them.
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

func (c *Config) port() int { return cmp.Or(c.Port, dev.DefaultPort) }

// prepare describes the controllers and creates the provider.
func (c *Config) prepare(ctx context.Context, m *dev.Market) error {
	var roles []string
	if r := c.Request; r != nil {
		price, err := market.ParsePrice(cmp.Or(r.MaxPrice, "0"))
		if err != nil {
			return err
		}
		m.Rules = &requester.Rules{Bidders: r.Bidders, MaxPrice: price, AllowPrivate: c.AllowPrivateAddresses || c.Offer != nil && c.Offer.provider() == local.Name}
		roles = append(roles, "requested from "+describe(r.Bidders))
	}
	if c.Offer != nil {
		if err := c.addHost(ctx, m); err != nil {
			return err
		}
		roles = append(roles, "offered to "+describe(c.Offer.Requesters))
	}
	m.Summary = strings.Join(roles, "; ")
	return nil
}

// apply implements dev.Service.Apply.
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
func (c *Config) addHost(ctx context.Context, m *dev.Market) error {
	o, kind := c.Offer, c.Offer.provider()
	config := qemu.Config{
		Config:     supervisor.Config{Dir: c.path(kind)},
		Advertised: c.computeOffer().Spec.Address, TolerateMissingQEMU: true,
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
		tunnel.Dial = qemu.Dialer(qemu.DefaultFirstUID)
		tunnel.Owner = func(port int) string { return supervisor.PortOwner(c.path(kind), port) }
		m.Relay = relay.New(tunnel, func() ([]int, error) { return supervisor.ClaimedPorts(c.path(kind)) })
		config.ReservePort, config.PublicAddress = m.Relay.Reserve, m.Relay.PublicAddress
	}
	guests, err := c.newProvider(config)
	if err != nil {
		return err
	}
	m.Host, m.Offer, m.Providers = name, name, map[string]*supervisor.Provider{kind: guests}
	// The running guests still need the relay, and the offer's Ready condition reports the problem.
	if warning, err := guests.Warning(ctx); err != nil {
		klog.FromContext(ctx).Error(err, "New guests cannot start")
	} else if warning != nil {
		klog.FromContext(ctx).Info("Warning: guests are not isolated from this host", "reason", warning.Reason, "message", warning.Message)
		m.Warnings = map[string]bidder.Warning{kind: bidder.Warning(*warning)}
	}
	return nil
}

// newProvider returns the offer's provider.
func (c *Config) newProvider(config qemu.Config) (*supervisor.Provider, error) {
	o := c.Offer
	first, last, err := parsePorts(o.Ports)
	if err != nil {
		return nil, err
	}
	config.Ports = [2]int{first, last + 1}
	if config.Agent, err = supervisor.FindAgent(""); err != nil {
		return nil, err
	}
	if o.provider() == local.Name {
		return local.New(config.Config, c.Account)
	}
	if config.Program, err = qemu.FindProgram(config.Agent); err != nil {
		return nil, err
	}
	config.Reach, _ = qemu.ParseReach(o.Reach) // validate reports the errors
	config.Deny, _ = qemu.ParseDeny(o.Deny)
	config.NestedVirtualization, config.Limits, config.FirstUID = o.NestedVirtualization, qemu.DefaultLimits(), qemu.DefaultFirstUID
	return qemu.New(config)
}

// relayConfig combines the validated offer with a private key. The host key is nil until setup has pinned it.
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
		RepoRef: hosting.RepoReference{Name: dev.RepoName}, Provider: o.provider(), Address: address, Requesters: o.Requesters,
		Images: o.images(dev.DefaultImage()), Capacity: o.Capacity, LargestGuest: o.LargestGuest, WarmPool: o.WarmPool, Price: o.Price,
		GuestsPerRequester: o.GuestsPerRequester, KeepUnreachableSeconds: o.KeepUnreachableSeconds, KeepEndedSeconds: o.KeepEndedSeconds,
	}}
}

// applyOffer makes the ComputeOffer match the configuration, except for a drain. It refuses a change that would
// leave guests without a controller.
func (c *Config) applyOffer(ctx context.Context, server *rest.Config) error {
	client, err := hostingclient.NewForConfig(server)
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
			_, err = offers.Create(ctx, c.computeOffer(), metav1.CreateOptions{FieldManager: name})
			return err
		case err != nil:
			return err
		case c.Offer == nil || c.Offer.provider() != offer.Spec.Provider:
			return fmt.Errorf("the configuration no longer has the offer with provider %s, which may have guests: undo the change, start the service, "+
				"run kubectl delete computeoffer %s, and then change the configuration again", offer.Spec.Provider, name)
		}
		drain := offer.Spec.Drain
		offer.Spec = c.computeOffer().Spec
		offer.Spec.Drain = drain
		_, err = offers.Update(ctx, offer, metav1.UpdateOptions{FieldManager: name})
		return err
	})
}
