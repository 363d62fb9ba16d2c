package standalone

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
	"socialweb.computer/infra-apiserver/internal/util/units"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Config is the configuration file. docs/reference/hosting.md describes its keys.
type Config struct {
	Account                string   `json:"account"`
	DataDir                string   `json:"dataDir"`
	BackupDir              string   `json:"backupDir,omitempty"`
	BackupS3Config         string   `json:"backupS3Config,omitempty"`
	Port                   int      `json:"port,omitempty"`
	Database               string   `json:"database,omitempty"`
	PLCURL                 string   `json:"plcURL,omitempty"`
	MarketEvents           string   `json:"marketEvents,omitempty"`
	DisablePublicJetstream bool     `json:"disablePublicJetstream,omitempty"`
	AllowPrivateAddresses  bool     `json:"allowPrivateAddresses,omitempty"`
	Request                *Request `json:"request,omitempty"`
	Offer                  *Offer   `json:"offer,omitempty"`
	Gateway                *Gateway `json:"gateway,omitempty"`

	Notify *notifier.Receivers `json:"notify,omitempty"`
}

// Request enables requesting guests.
type Request struct {
	Bidders  []string `json:"bidders"`
	MaxPrice string   `json:"maxPrice,omitempty"`
}

// Offer enables hosting guests. Most fields match the fields of a ComputeOffer's spec.
type Offer struct {
	Requesters             []string                 `json:"requesters"`
	Provider               string                   `json:"provider,omitempty"`
	Images                 []hosting.OfferedImage   `json:"images"`
	Capacity               *hosting.OfferedCapacity `json:"capacity,omitempty"`
	LargestGuest           *hosting.GuestSize       `json:"largestGuest,omitempty"`
	WarmPool               []hosting.WarmGuests     `json:"warmPool,omitempty"`
	Price                  *hosting.Price           `json:"price,omitempty"`
	GuestsPerRequester     *int32                   `json:"guestsPerRequester,omitempty"`
	KeepUnreachableSeconds *int32                   `json:"keepUnreachableSeconds,omitempty"`
	KeepEndedSeconds       *int32                   `json:"keepEndedSeconds,omitempty"`
	Address                string                   `json:"address,omitempty"`
	Ports                  string                   `json:"ports,omitempty"`
	SharedPorts            string                   `json:"sharedPorts,omitempty"`
	Reach                  []string                 `json:"reach,omitempty"`
	Deny                   []string                 `json:"deny,omitempty"`
	Bandwidth              *units.Bandwidth         `json:"bandwidth,omitempty"`
	DiskBandwidth          *units.Bandwidth         `json:"diskBandwidth,omitempty"`
	BlockedPorts           []int                    `json:"blockedPorts,omitzero"`
	NestedVirtualization   bool                     `json:"nestedVirtualization,omitempty"`
	Relay                  *Relay                   `json:"relay,omitempty"`
}

// pinnedDefault is the prefix of the default image's URL in the first published version of this
// program. In that version, the setup command wrote the URL to the configuration file.
const pinnedDefault = "https://cloud.debian.org/images/cloud/trixie/20261103-2651/debian-13-genericcloud-amd64-20261103-2651.qcow2#"

// images returns the offered images. If an image has the default image's name and no custom source,
// it uses the current default source. Upgrading this program therefore also upgrades that image.
func (o *Offer) images(standard hosting.OfferedImage) []hosting.OfferedImage {
	images := slices.Clone(o.Images)
	for i, image := range images {
		if !o.properties().Processes && image.Name == standard.Name && (image.Source == "" || strings.HasPrefix(image.Source, pinnedDefault)) {
			images[i].Source, images[i].Description = standard.Source, cmp.Or(image.Description, standard.Description)
		}
	}
	return images
}

// machineOptions returns the options of the providers qemu and container.
func (o *Offer) machineOptions() *machinehost.Options {
	m := machinehost.DefaultOptions()
	m.Reach, m.Deny, m.NestedVirtualization = o.Reach, o.Deny, o.NestedVirtualization
	m.Bandwidth, m.DiskBandwidth = ptr.Deref(o.Bandwidth, m.Bandwidth), ptr.Deref(o.DiskBandwidth, m.DiskBandwidth)
	if o.BlockedPorts != nil { // An empty list blocks no port.
		m.BlockedPorts = o.BlockedPorts
	}
	return &m
}

// hostsPrivately reports whether the installation's own guests can have a private address, which its
// requester and its gateway must then accept.
func (c *Config) hostsPrivately() bool {
	o := c.Offer
	if o == nil || o.Relay != nil {
		return false
	}
	address, err := netip.ParseAddr(o.Address)
	return o.Address == "" || err == nil && !publicaddr.Is(address) && c.offersOnlyToItself()
}

func (c *Config) offersOnlyToItself() bool {
	return slices.Equal(c.Offer.Requesters, []string{c.Account})
}

// machineKey returns the key for a setting of machinehost.Options.
func machineKey(setting string) string {
	return "offer." + cmp.Or(map[string]string{"disk-bandwidth": "diskBandwidth", "blocked-ports": "blockedPorts"}[setting], setting)
}

// Relay publishes the guests' ports on an SSH server.
type Relay struct {
	Server  string `json:"server"`
	HostKey string `json:"hostKey"`
}

// defaultPaths returns the paths of the configuration file and the data directory. It returns
// system-wide paths for root, and per-user paths for other users.
func (c *cli) defaultPaths() (config, data string) {
	if c.root || c.home == "" {
		return systemConfig, "/var/lib/infra-apiserver"
	}
	return filepath.Join(c.home, ".config", "infra-apiserver", "standalone.yaml"), filepath.Join(c.home, ".local", "state", "infra-apiserver")
}

// systemConfig is the file that the systemd unit uses.
const systemConfig = "/etc/infra-apiserver/standalone.yaml"

// errInvalidConfig means that the configuration file is readable, but has errors.
var errInvalidConfig = errors.New("is invalid")

// readConfig returns the validated configuration and the file's content.
func (c *cli) readConfig() (*Config, []byte, error) {
	path := c.configPath()
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && c.config != "":
		return nil, nil, fmt.Errorf("%s does not exist: correct --config, or run %s", path, c.command("setup HANDLE"))
	case errors.Is(err, fs.ErrNotExist) && c.root:
		return nil, nil, fmt.Errorf("%s does not exist: run infra-apiserver standalone setup, omit sudo for a user's service, or specify --config", path)
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, fmt.Errorf("%s does not exist: run infra-apiserver standalone setup, use sudo for the system's service, or specify --config", path)
	case errors.Is(err, fs.ErrPermission):
		return nil, nil, needsSudo(path)
	case err != nil:
		return nil, nil, err
	}
	config, err := parseConfig(data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s %w: %w", path, errInvalidConfig, err)
	}
	return config, data, nil
}

func needsSudo(path string) error {
	return fmt.Errorf("%s: permission denied: run the command with sudo", path)
}

func parseConfig(data []byte) (*Config, error) {
	c := &Config{}
	if err := decodeStrict(data, c); err != nil {
		return nil, err
	}
	err := c.validate()
	return c, err
}

func (c *Config) path(name ...string) string {
	return filepath.Join(append([]string{c.DataDir}, name...)...)
}

// Files in the data directory.
const (
	relayKeyFile    = "relay.key"
	endpointFile    = "etcd.endpoint"
	adminKubeconfig = "admin.kubeconfig"
	appliedFile     = "config.digest"
	gatewayFile     = "gateway.json"
	certificatesDir = "certificates"
	bucketDir       = "bucket"
	notifyFile      = "notify.url"
	reserveFile     = "reserve"
	credentialsDir  = "credentials/default/" + installation.RepoName
)
