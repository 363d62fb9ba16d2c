package controller

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/manager"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	kubernetesguests "socialweb.computer/infra-apiserver/internal/provider/kubernetes"
	"socialweb.computer/infra-apiserver/internal/server/credentials"
)

// Controllers of --controllers.
const (
	// Deployments requests and releases the contracts of deployments.
	Deployments = "deployments"
	// Requester fulfils ComputeContracts over the market.
	Requester = "requester"
	// Bidder offers guests there.
	Bidder = "bidder"
	// Hosting has providers run the guests.
	Hosting = "hosting"
)

// Market says how this installation takes part in the market of guests.
type Market struct {
	// Bidders (DIDs) whose bids are considered where a contract names none, or "*".
	Bidders []string
	// MaxPrice of a guest, like "0.05 EUR/hour".
	MaxPrice string
	// AllowPrivateGuests takes guests at private addresses; AllowPrivatePDS reads accounts
	// at PDSes there.
	AllowPrivateGuests, AllowPrivatePDS bool
	// PLCURL is the did:plc directory; "": the public one.
	PLCURL string
	// Events is the URL of a Jetstream, by which those are heard that nobody names.
	Events string
	// DisablePublicJetstream keeps the market from using Bluesky's Jetstream if Events is empty.
	DisablePublicJetstream bool
	// SecretsNamespace is that of a Secret whose reference names none, and of those of the
	// workspaces of a kcp.
	SecretsNamespace string
	// GuestsDir keeps the guests of the provider local, on this host; "": there is none.
	GuestsDir string
	// GuestsFor are the accounts (DIDs) that the provider local runs guests for.
	GuestsFor []string
	// GuestsAddress is where they listen.
	GuestsAddress string
	// MachinesDir keeps the guests of the provider qemu, on this host; "": there is none.
	MachinesDir string
	// MachinesAddress is where they are reached.
	MachinesAddress string
	// MachinesReach are networks (CIDR) that they may connect to, besides the internet.
	MachinesReach []string
	// MachineLimits confine each of them.
	MachineLimits MachineLimits
	// GuestAgent is the path of infra-guest.
	GuestAgent string
	// Host is the name of this host, on whose disk the guests are; "": its own.
	Host string
	// Pods is the provider kubernetes, in the host cluster. Without a namespace there is none.
	Pods kubernetesguests.Config
}

func (m *Market) addFlags(fs *pflag.FlagSet) {
	fs.StringSliceVar(&m.Bidders, "bidders", m.Bidders, "requester: accounts (handles or DIDs) whose bids are considered when a "+
		"contract lists no bidders. * allows any account, and vouched allows the accounts that yours has vouched for. Bidders "+
		"allowed only in these two ways receive no Secrets. If empty, no bids are considered for such contracts.")
	fs.StringVar(&m.MaxPrice, "max-price", m.MaxPrice, `requester: maximum price of a guest, such as "0.05 EUR/hour".`)
	fs.BoolVar(&m.AllowPrivateGuests, "allow-private-guests", m.AllowPrivateGuests,
		"requester: also accept guests at loopback, link-local and private addresses.")
	fs.BoolVar(&m.AllowPrivatePDS, "allow-private-pds", m.AllowPrivatePDS,
		"requester, bidder: also read accounts from PDSes at loopback, link-local and private addresses.")
	fs.StringVar(&m.Events, "market-events", m.Events, "requester, bidder: URL of a Jetstream that reports the writes of all "+
		"accounts, such as https://jetstream2.us-east.bsky.network. Required if you use * to allow any account.")
	fs.BoolVar(&m.DisablePublicJetstream, "disable-public-jetstream", m.DisablePublicJetstream, "requester, bidder: never connect to "+
		events.PublicJetstream+". By default, it is used to follow accounts on a busy PDS at a public address, unless --market-events is set.")
	fs.StringVar(&m.PLCURL, "plc-url", m.PLCURL, "requester, bidder: URL of the did:plc directory. Defaults to https://plc.directory.")
	fs.StringVar(&m.SecretsNamespace, "secrets-namespace", m.SecretsNamespace,
		"requester: default namespace for a contract's Secret reference. With kcp, the namespace of the Secrets in each workspace.")
	fs.StringVar(&m.GuestsDir, "local-guests-dir", m.GuestsDir, "hosting: data directory of the local provider, which runs "+
		"guests as processes on this host. If empty, the provider is disabled.")
	fs.StringSliceVar(&m.GuestsFor, "local-guests-for", m.GuestsFor,
		"hosting: the only accounts (handles or DIDs) for which the local provider runs guests. List only your own accounts, because "+
			"these guests can reach every service on this host.")
	fs.StringVar(&m.GuestsAddress, "local-guests-address", m.GuestsAddress,
		"hosting: address of this host on which the local provider's guests listen.")
	fs.StringVar(&m.MachinesDir, "qemu-guests-dir", m.MachinesDir,
		"hosting: data directory of the qemu provider, which runs guests as virtual machines on this host. If empty, the "+
			"provider is disabled.")
	fs.StringVar(&m.MachinesAddress, "qemu-guests-address", m.MachinesAddress,
		"hosting: IP address of this host at which the qemu provider's guests are reachable.")
	fs.StringSliceVar(&m.MachinesReach, "qemu-guests-reach", m.MachinesReach,
		"hosting: networks (CIDR) that the qemu provider's guests may connect to in addition to the internet. All other "+
			"private addresses are blocked, and so is this host except for the guests' ports.")
	m.MachineLimits.addFlags(fs)
	fs.StringVar(&m.GuestAgent, "guest-agent", m.GuestAgent, "hosting: path to the infra-guest binary. If empty, it is looked "+
		"up on the PATH.")
	addPodFlags(fs, &m.Pods)
	fs.StringVar(&m.Host, "host-name", m.Host, "hosting: name that identifies this host as the owner of the guests on its "+
		"disk. Must not change between restarts. Defaults to the hostname.")
}

// validate tells what is wrong with the controllers that are to run, and their settings.
func (o *Options) validateControllers() []error {
	var errs []error
	known := []string{Deployments, Requester, Bidder, Hosting}
	if len(o.Controllers) == 0 {
		errs = append(errs, fmt.Errorf("--controllers is empty: specify one or more of %s", strings.Join(known, ", ")))
	}
	for _, c := range o.Controllers {
		if !slices.Contains(known, c) {
			errs = append(errs, fmt.Errorf("--controllers %q: must be one of %s", c, strings.Join(known, ", ")))
		}
	}
	if _, err := market.ParsePrice(o.Market.MaxPrice); err != nil {
		errs = append(errs, fmt.Errorf("--max-price: %w", err))
	}
	if slices.Contains(o.Market.Bidders, requester.Anybody) && o.Market.Events == "" {
		errs = append(errs, errors.New("--bidders *: requires --market-events to discover bids from any account"))
	}
	if o.Market.Events != "" {
		if _, err := pdsnet.NormalizeHost(o.Market.Events); err != nil {
			errs = append(errs, fmt.Errorf("--market-events: %w", err))
		}
	}
	if err := o.Market.validateAccounts(); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, validatePods(&o.Market.Pods)...)
	if o.Market.GuestsDir != "" && len(o.Market.GuestsFor) == 0 {
		errs = append(errs, errors.New("--local-guests-dir: requires --local-guests-for, the accounts to run guests for"))
	}
	if _, err := o.Market.reach(); err != nil {
		errs = append(errs, err)
	}
	if _, err := o.Market.MachineLimits.limits(); err != nil {
		errs = append(errs, err)
	}
	if a := o.Market.MachinesAddress; a != "" && net.ParseIP(a) == nil {
		errs = append(errs, fmt.Errorf("--qemu-guests-address %q: not an IP address", a))
	}
	if o.runs(Hosting) && o.Market.GuestsDir == "" && o.Market.MachinesDir == "" && o.Market.Pods.Namespace == "" {
		errs = append(errs, errors.New("--controllers hosting: no provider is enabled: set --qemu-guests-dir, "+
			"--kubernetes-guests-namespace or --local-guests-dir, or remove hosting from the list"))
	}
	return errs
}

func (o *Options) runs(controller string) bool { return slices.Contains(o.Controllers, controller) }

// secrets that guests get: of the host cluster, and behind a kcp of each workspace itself.
func (o *Options) secrets(c *manager.Config, cluster kubernetes.Interface) requester.Secrets {
	s := requester.ClusterSecrets{Cluster: cluster.CoreV1(), Namespace: o.Market.SecretsNamespace}
	if c.KCP != nil {
		s.Workspaces = workspaceSecrets{credentials.NewWorkspaces(c.KCP, o.Market.SecretsNamespace, clock.RealClock{})}
	}
	return s
}

// workspaceSecrets tell the requester which Secrets a workspace hasn't got, or doesn't show.
type workspaceSecrets struct{ *credentials.Workspaces }

// Secret is the data of one.
func (s workspaceSecrets) Secret(ctx context.Context, workspace, namespace, name string) (map[string][]byte, error) {
	data, err := s.Workspaces.Secret(ctx, workspace, namespace, name)
	if errors.Is(err, credentials.ErrNotFound) {
		err = fmt.Errorf("%w: %w", requester.ErrNoSecret, err)
	}
	return data, err
}
