package standalone

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const validConfig = `# Bob's machine
account: did:web:bob.example.com
dataDir: /var/lib/infra-apiserver
request:
  maxPrice: 0
offer:
  requesters: [did:web:alice.example.com] # a friend
  images:
    - {name: small, source: "file:///srv/images/small"}
  capacity: {cpu: 4, memory: 8Gi}
  price: {amount: 0.10, currency: EUR, per: Hour}
  warmPool: [{guests: 2, image: small, size: {memory: 2Gi}}]
  address: bob.example.com
`

func TestConfigAsEditorsSaveIt(t *testing.T) {
	want, err := parseConfig([]byte(validConfig))
	require.NoError(t, err)
	require.Equal(t, "0.10", want.Offer.Price.Amount)
	require.Equal(t, "2Gi", want.computeOffer().Spec.WarmPool[0].Size.Memory.String())
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(validConfig)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, variant := range []string{
		"\ufeff" + validConfig, strings.ReplaceAll(validConfig, "\n", "\r\n"), strings.TrimSpace(validConfig),
		"---\n" + validConfig + "---\n", string(wide),
	} {
		got, err := parseConfig([]byte(variant))
		require.NoError(t, err, "%q", variant)
		require.Equal(t, want, got)
	}
}

func TestInvalidConfig(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"requesters", "requestors", `line 7: unknown key "offer.requestors": use one of address, bandwidth,`},
		{"dataDir", "datadir", `unknown key "datadir"`},
		{"8Gi", "8", `line 10: offer.capacity.memory: invalid value "8": means only 8 bytes: use a size such as`},
		{"8Gi", "1e999999999", "use a size such as"},
		{"[did:web:alice.example.com]", "alice.example.com", "offer.requesters: invalid value \"alice.example.com\": must be a list"},
		{"did:web:alice.example.com", "alice.example.com", "standalone offer-to HANDLE"},
		{"did:web:alice.example.com", `"*"`, "requires marketEvents"},
		{"request:", "port: 1.5\nrequest:", `port: invalid value "1.5": must be a whole number`},
		{"request:", "dataDir: /srv\nrequest:", "dataDir: the key appears twice"},
		{"request:", "---\nrequest:", "more than one YAML document"},
		{"guests: 2", "guests: 0", "offer.warmPool[0].guests: Invalid value: 0: must be 1 to 100"},
		{"image: small", "image: large", `offer.warmPool[0].image: Invalid value: "large": the offer has no such image`},
		{"address: bob.example.com", "provider: local", "offer.warmPool: the local provider does not support"},
		{"address: bob.example.com", "provider: container", "the container provider does not support warmPool"},
		{"[did:web:alice.example.com]", "[vouched]\n  provider: container", "they suit only accounts that you trust"},
		{"address: bob.example.com", "provider: lxc", `offer.provider "lxc": must be qemu, container or local`},
		{"EUR", "$", "offer.price.currency"},
		{"address: bob.example.com", "ports: 80-90", `offer.ports "80-90": must be a range`},
		{"address: bob.example.com", "deny: [router]", `offer.deny "router": must be an IPv4 address or CIDR`},
		{"address: bob.example.com", "", "set either address"},
		{"address: bob.example.com", "relay: {server: relay.example.com}", `offer.relay.server "relay.example.com": use the form USER@HOST`},
		{"address: bob.example.com", "provider: local", "does not isolate guests"},
		{"file:///srv/images/small", "https://example.com/a.qcow2", "a checksum is required"},
		{"request:", "gateway: {listen: 7480}\nrequest:", `gateway.listen "7480": must be an address with a port`},
		{"request:", "gateway: {maxRequests: 0}\nrequest:", "gateway.maxRequests 0: must be at least 1"},
		{"request:", "gateway: {routeConcurrency: -1}\nrequest:", "gateway.routeConcurrency -1: must be at least 1"},
		{"request:", "gateway: {bufferMiB: 1}\nrequest:", "gateway.bufferMiB 1: must be at least 2"},
		{"request:", "gateway: {stallTimeout: 1ms}\nrequest:", "gateway.stallTimeout 1ms: must be at least 1s"},
		{"request:", "gateway: {stallTimeout: soon}\nrequest:", `gateway.stallTimeout "soon": must be a duration`},
		{"request:", "gateway: {trustedProxies: [caddy]}\nrequest:", `gateway.trustedProxies "caddy" is invalid`},
		{"request:", "gateway: {cookieDomains: [co.uk]}\nrequest:", `gateway.cookieDomains "co.uk": is a public suffix`},
		{"request:", "gateway: {relay: {server: a@b}}\nrequest:", `gateway.relay.hostKey "": not a public key`},
		{"request:\n  maxPrice: 0", "gateway: {}", "gateway: serves only the guests that you request"},
		{"address: bob.example.com", "relay: {server: a@b}\ngateway: {relay: {port: 20000}}", "gateway.relay.port 20000: guests use this port"},
		{"/infra-apiserver", "/infra-apiserver\u00a0", `line 3: dataDir: invalid value "/var/lib/infra-apiserver\u00a0": contains a non-breaking space`},
		{"request:", "backupDir: /backups\u202f# large\nrequest:", "(U+202F): remove it"},
		{"address: ", "address: \u200b", "(U+200B): remove it"},
		{`{name: small, source: "file:///srv/images/small"}`, "{name: host}", "offer.provider: is not set and defaults to qemu"},
		{"address: bob.example.com", "bandwidth: 100Mb", `offer.bandwidth: invalid value "100Mb": the unit Mb can mean bits or bytes`},
		{"address: bob.example.com", "diskBandwidth: 1kB/s", "offer.diskBandwidth 1"},
		{"address: bob.example.com", "blockedPorts: [65561]", "offer.blockedPorts 65561: must be from 1 to 65535"},
		{"address: bob.example.com", "provider: local\n  blockedPorts: [25]", "does not limit guests"},
		{validConfig, "# nothing", "the file is empty"},
	} {
		_, err := parseConfig([]byte(strings.Replace(validConfig, c.old, c.new, 1)))
		require.ErrorContains(t, err, c.want)
	}
}

func TestAllowKeepsCommentsAndRejectsBadNames(t *testing.T) {
	m := &machine{T: t, config: filepath.Join(t.TempDir(), "standalone.yaml")}
	require.NoError(t, os.WriteFile(m.config, []byte(validConfig), 0o600))
	m.run("offer-to", "did:web:carol.example.com", "vouched", "did:web:alice.example.com")
	m.run("offer-to", "--remove", "did:web:alice.example.com")
	m.run("request-from", "did:web:carol.example.com")
	m.fails(`"dave": not a handle or a DID`, "offer-to", "did:web:erin.example.com", "dave")
	m.fails("requires marketEvents", "offer-to", "*")
	c, data, err := (&cli{config: m.config}).readConfig()
	require.NoError(t, err)
	require.Equal(t, []string{"did:web:carol.example.com", "vouched"}, c.Offer.Requesters)
	require.Equal(t, []string{"did:web:carol.example.com"}, c.Request.Bidders)
	require.Contains(t, string(data), "# Bob's machine")
}

func TestUpgradeReplacesOnlyTheDefaultImage(t *testing.T) {
	next := hosting.OfferedImage{Name: "debian-13", Source: "https://example.com/next#sha256=1", Description: "next"}
	own := hosting.OfferedImage{Name: "debian-13", Source: "https://example.com/own#sha256=2"}
	offer := &Offer{Images: []hosting.OfferedImage{{Name: "debian-13"}, {Name: "debian-13", Source: pinnedDefault + "sha512=d259"}, own, {Name: "other"}}}
	require.Equal(t, []hosting.OfferedImage{next, next, own, {Name: "other"}}, offer.images(next))
}

func TestAnExistingDataDirKeepsItsInvisibleCharacter(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data") + "\u00a0"
	require.NoError(t, os.Mkdir(dir, 0o700))
	c, err := parseConfig([]byte(strings.Replace(validConfig, "/var/lib/infra-apiserver", dir, 1)))
	require.NoError(t, err)
	require.Equal(t, dir, c.DataDir)
}

func TestConfigLimitsMachines(t *testing.T) {
	configOf := func(keys string) machinehost.Config {
		c, err := parseConfig([]byte(validConfig + keys))
		require.NoError(t, err)
		var config machinehost.Config
		require.NoError(t, c.Offer.machineOptions().ApplyTo(&config, machineKey))
		return config
	}
	want := machinehost.DefaultLimits()
	require.Equal(t, want, configOf("").Limits)
	want.Bandwidth, want.DiskBandwidth, want.BlockedPorts = 10e6, 0, []uint16{25, 465}
	require.Equal(t, want, configOf("  bandwidth: 80Mbit/s\n  diskBandwidth: 0\n  blockedPorts: [25, 465]\n").Limits)
	require.Empty(t, configOf("  blockedPorts: []\n").Limits.BlockedPorts)
}

func TestEachWarningAndRemedyHasALine(t *testing.T) {
	require.Equal(t, "\nWarning: no KVM:\n  enable it (open: denied)\nWarning: one user:\n  use root", warningLines("no KVM: enable it (open: denied); one user: use root"))
}
