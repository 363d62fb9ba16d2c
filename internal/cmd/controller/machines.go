package controller

import (
	"errors"
	"fmt"
	"net"

	"github.com/spf13/pflag"

	"socialweb.computer/infra-apiserver/internal/controller/manager"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// Machines configures the provider qemu or container.
type Machines struct {
	// Dir is the provider's data directory. If it is empty, the provider is disabled.
	Dir string
	// Address is the address at which the guests are reachable.
	Address string
	// Options confines each guest.
	machinehost.Options
}

// addFlags adds the flags that both providers have. The argument guests names the provider's kind of guests.
func (m *Machines) addFlags(fs *pflag.FlagSet, provider, guests string) {
	prefix := provider + "-guests-"
	fs.StringVar(&m.Dir, prefix+"dir", m.Dir,
		"hosting: data directory of the "+provider+" provider, which runs guests as "+guests+" on this host. If empty, the provider is disabled.")
	fs.StringVar(&m.Address, prefix+"address", m.Address, "hosting: IP address of this host at which the "+provider+" provider's guests are reachable.")
	fs.StringSliceVar(&m.Reach, prefix+"reach", m.Reach,
		"hosting: networks (CIDR) that the "+provider+" provider's guests may connect to in addition to the internet. All other "+
			"private addresses are blocked, and so is this host except for the guests' ports.")
	fs.StringSliceVar(&m.Deny, prefix+"deny", m.Deny, "hosting: IPv4 addresses and networks (CIDR) that "+guests+" cannot connect to, "+
		"such as the public address of this host's router. It takes precedence over --"+prefix+"reach, and also applies to running guests.")
	fs.IntVar(&m.Connections, prefix+"max-connections", m.Connections, "hosting: maximum number of outbound TCP connections of "+
		"each guest, and of inbound connections to each of its ports. UDP flows are limited to a quarter of it. Use 0 for no limit.")
	fs.Var(&m.Bandwidth, prefix+"bandwidth", "hosting: network throughput of each guest in each direction, such as 10MB/s or 80Mbit/s. Use 0 for no limit.")
	fs.IntSliceVar(&m.BlockedPorts, prefix+"blocked-ports", m.BlockedPorts,
		"hosting: TCP and UDP ports on the internet that "+guests+" cannot connect to. Use 0 to block none.")
}

// addQEMUFlags adds the flags that only virtual machines have.
func (m *Machines) addQEMUFlags(fs *pflag.FlagSet) {
	fs.IntVar(&m.FirstUID, "qemu-guests-first-uid", m.FirstUID, "hosting: first of 65536 unused user and group IDs. If the "+
		"controller runs as root, each virtual machine runs with one of them. Use 0 to run them as the controller's user.")
	fs.BoolVar(&m.NestedVirtualization, "qemu-guests-nested-virtualization", m.NestedVirtualization, "hosting: let virtual machines use "+
		"the CPU's virtualization extensions. This exposes more of the host's kernel, so enable it only for trusted tenants.")
	fs.Var(&m.DiskBandwidth, "qemu-guests-disk-bandwidth", "hosting: disk throughput of each virtual machine, such as 100MB/s. Use 0 for no limit.")
	fs.Int64Var(&m.DiskOperations, "qemu-guests-disk-iops", m.DiskOperations,
		"hosting: disk reads and writes per second of each virtual machine. Use 0 for no limit.")
}

// config validates the flags, and returns the provider's configuration.
func (m *Machines) config(provider, agent string) (machinehost.Config, error) {
	flagName := func(setting string) string { return "--" + provider + "-guests-" + setting }
	c := machinehost.Config{Config: supervisor.Config{Dir: m.Dir, Agent: agent, Address: m.Address}}
	err := m.ApplyTo(&c, flagName)
	if m.Address != "" && net.ParseIP(m.Address) == nil {
		err = errors.Join(err, fmt.Errorf("%s %q: not an IP address", flagName("address"), m.Address))
	}
	return c, err
}

// addTo creates the provider if it is enabled.
func (m *Machines) addTo(providers manager.Providers, name, agent string, create func(machinehost.Config) (*supervisor.Provider, error)) error {
	c, err := m.config(name, agent)
	if err != nil || m.Dir == "" {
		return err
	}
	guests, err := create(c)
	if err != nil {
		return fmt.Errorf("--%s-guests-dir: %w", name, err)
	}
	providers[name] = guests
	return nil
}
