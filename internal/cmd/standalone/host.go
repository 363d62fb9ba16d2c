package standalone

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// defaultGuestDisk is the default size of a guest's disk in bytes.
const defaultGuestDisk = 10 << 30

// throughSSH is the advice for a machine that hosts only its owner's guests.
const throughSSH = "Other computers reach the guests with kubectl-infra --server ssh://USER@HOST"

// hostOptions contains the flags that describe an offer.
type hostOptions struct{ provider, relay, relayKey, address, ports, image string }

func (o *hostOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&o.provider, "provider", "", "How guests run: as virtual machines with qemu, or as containers that share this machine's kernel with container. "+
		"Defaults to qemu, but on a machine without KVM the command asks.")
	flags.StringVar(&o.relay, "relay", "", "SSH server (USER@HOST or USER@HOST:PORT) on which to publish the guests' ports, for a machine behind NAT.")
	flags.StringVar(&o.relayKey, "relay-key", "", "Private key without a passphrase that logs in to --relay. It is copied to the data directory.")
	flags.StringVar(&o.address, "address", "", "Host name or IP address at which requesters reach this machine. Defaults to its public IPv4 address, if it has one.")
	flags.StringVar(&o.ports, "ports", "", "Range of the guests' ports, on this machine and on the relay. Defaults to "+defaultPorts+".")
	flags.StringVar(&o.image, "image", "", "Cloud image for the guests: the path of a qcow2 file, or a URL that ends in #sha256=… or #sha512=…. Defaults to Debian 13.")
	cmd.MarkFlagsMutuallyExclusive("relay", "address")
}

// differences names the flags that an existing offer contradicts.
func (o *hostOptions) differences(c *Config) (flags []string) {
	saved := c.Offer
	image, _ := installation.PinImage(o.image) // An invalid image differs too.
	givenKey, _ := textfile.Read(o.relayKey)
	savedKey, _ := os.ReadFile(c.path(relayKeyFile))
	for _, f := range []struct {
		name, value string
		same        bool
	}{
		{"--provider", o.provider, o.provider == saved.provider()},
		{"--relay", o.relay, saved.Relay != nil && o.relay == saved.Relay.Server},
		{"--relay-key", o.relayKey, bytes.Equal(givenKey, savedKey)},
		{"--address", o.address, o.address == saved.Address},
		{"--ports", o.ports, o.ports == cmp.Or(saved.Ports, defaultPorts)},
		{"--image", o.image, image.Source != "" && slices.ContainsFunc(saved.Images, func(i hosting.OfferedImage) bool { return i.Source == image.Source })},
	} {
		if f.value != "" && !f.same {
			flags = append(flags, f.name)
		}
	}
	return flags
}

// checkHost checks that the machine can host guests, and fills in the offer.
func (s *setup) checkHost(ctx context.Context) error {
	o := s.config.Offer
	o.Ports = cmp.Or(s.ports, defaultPorts)
	if _, _, err := parsePorts(o.Ports); err != nil {
		return fmt.Errorf("--ports %w", err)
	}
	image, err := installation.PinImage(s.image)
	if err == nil && s.image != "" && !strings.Contains(s.image, "://") {
		err = checkImage(s.image)
	}
	if err != nil {
		return fmt.Errorf("--image: %w", err)
	}
	if o.Images = []hosting.OfferedImage{image}; s.image == "" {
		o.Images[0] = hosting.OfferedImage{Name: image.Name} // each release supplies the source
	}
	s.line("Image", "%s", cmp.Or(image.Description, image.Name))
	if err := s.chooseProvider(ctx); err != nil {
		return err
	}
	if err := s.chooseCapacity(); err != nil {
		return err
	}
	if s.relay != "" {
		return s.checkRelay(ctx)
	}
	return s.checkAddress(ctx)
}

// checkImage returns an error unless a path contains an image that the qemu provider supports.
func checkImage(path string) error {
	_, kernelErr := os.Stat(filepath.Join(path, "vmlinuz"))
	if _, err := os.Stat(filepath.Join(path, "initrd")); errors.Join(kernelErr, err) == nil {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	if magic, _ := io.ReadAll(io.LimitReader(f, 4)); string(magic) != "QFI\xfb" {
		return fmt.Errorf("%q is neither a qcow2 file nor a directory with vmlinuz and initrd: convert other formats with qemu-img", path)
	}
	return nil
}

// checkRelay tests the relay and pins its host key.
func (s *setup) checkRelay(ctx context.Context) error {
	server, err := relay.ParseServer(s.relay)
	if err != nil {
		return fmt.Errorf("--relay %w", err)
	}
	key, err := textfile.Read(s.relayKey)
	if err != nil {
		return fmt.Errorf("--relay-key: %w: specify a private key that the relay accepts", err)
	}
	o := s.config.Offer
	o.Relay = &Relay{Server: s.relay}
	config, err := o.relayConfig(key)
	if err != nil {
		return fmt.Errorf("--relay-key %q: %w", s.relayKey, err)
	}
	hostKey, err := o.probeRelay(ctx, &s.report, config, nil)
	if err != nil {
		return fmt.Errorf("%w%s", err, relayAdvice(err, server))
	}
	o.Relay.HostKey = string(bytes.TrimSpace(ssh.MarshalAuthorizedKey(hostKey)))
	return nil
}

// probeRelay tests the relay with a port that no guest uses, and returns the relay's host key.
func (o *Offer) probeRelay(ctx context.Context, r *report, config relay.Config, used []int) (ssh.PublicKey, error) {
	hostKey, err := relay.Check(ctx, config, used...)
	if err != nil {
		return nil, err
	}
	r.line("Relay", "%s forwards ports %s, and has the host key %s", o.Relay.Server, cmp.Or(o.Ports, defaultPorts), ssh.FingerprintSHA256(hostKey))
	warnIfPrivate(ctx, r, config.Server.Host)
	return hostKey, nil
}

// checkAddress finds and tests the address at which requesters reach this machine.
func (s *setup) checkAddress(ctx context.Context) error {
	o := s.config.Offer
	o.Address = cmp.Or(s.address, publicAddress())
	if o.Address == "" && s.config.offersOnlyToItself() {
		s.line("Address", "is not required. "+throughSSH)
		return nil
	}
	if o.Address == "" {
		return errors.New("this machine has no public IPv4 address, so requesters cannot reach its guests: specify --relay USER@HOST and --relay-key, " +
			"or --address if your router forwards the ports or the requesters are on your network")
	}
	return s.config.probeAddress(ctx, &s.report, "--", nil)
}

// probeAddress connects to the offer's address at a port that no guest uses. An error names a
// setting with the given prefix, as a flag or as a key.
func (c *Config) probeAddress(ctx context.Context, r *report, prefix string, used []int) error {
	o := c.Offer
	ports := cmp.Or(o.Ports, defaultPorts)
	first, last, _ := parsePorts(ports)
	for port := last; port >= first; port-- {
		if slices.Contains(used, port) {
			continue
		}
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp4", ":"+strconv.Itoa(port))
		if err != nil {
			continue
		}
		// A failed connection is only a warning, because many routers do not forward ports for
		// connections from inside their own network.
		conn, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp4", net.JoinHostPort(o.Address, strconv.Itoa(port)))
		if err == nil {
			r.line("Address", "%s; open TCP ports %s in any firewall in front of it", o.Address, ports)
			if c.offersOnlyToItself() {
				r.line("", "Neither HTTPS names nor kubectl-infra --server ssh://USER@HOST require these ports.")
			}
			err = conn.Close()
		}
		if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
			return errors.Join(fmt.Errorf("%saddress %q: no such host: specify a host name or an IPv4 address, without a port", prefix, o.Address), listener.Close())
		} else if err != nil {
			r.line("Address", "Warning: %s does not lead to this machine from here. Check that TCP ports %s are forwarded", o.Address, ports)
		}
		if !c.hostsPrivately() {
			warnIfPrivate(ctx, r, o.Address)
		}
		return listener.Close()
	}
	return fmt.Errorf("%sports %s: all of these ports are in use: choose another range", prefix, ports)
}

func warnIfPrivate(ctx context.Context, r *report, host string) {
	if addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host); err == nil && !publicaddr.Is(addresses[0]) {
		r.line("", "Warning: %s is a private address, which requesters accept only with --allow-private-addresses", host)
	}
}

// publicAddress returns a public IPv4 address of this machine, or "".
func publicAddress() string {
	addresses, _ := net.InterfaceAddrs() // the caller reports that there is none
	for _, address := range addresses {
		if prefix, err := netip.ParsePrefix(address.String()); err == nil && prefix.Addr().Is4() && publicaddr.Is(prefix.Addr()) {
			return prefix.Addr().String()
		}
	}
	return ""
}
