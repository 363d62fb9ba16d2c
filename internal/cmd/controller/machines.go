package controller

import (
	"errors"
	"fmt"
	"math"
	"net/netip"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// MachineLimits contains the flags that confine each guest of the qemu provider.
type MachineLimits struct {
	// FirstUID sets qemu.Config.FirstUID.
	FirstUID int
	// Deny and NestedVirtualization set the qemu.Config fields of the same names.
	Deny                 []string
	NestedVirtualization bool
	// The remaining fields set the vm.Limits fields of the same names.
	Connections              int
	Bandwidth, DiskBandwidth units.Bandwidth
	DiskOperations           int64
	BlockedPorts             []int
}

func defaultMachineLimits() MachineLimits {
	d := qemu.DefaultLimits()
	l := MachineLimits{FirstUID: qemu.DefaultFirstUID, Connections: d.Connections, DiskOperations: d.DiskOperations}
	l.Bandwidth.Quantity = *resource.NewQuantity(d.Bandwidth, resource.DecimalSI)
	l.DiskBandwidth.Quantity = *resource.NewQuantity(d.DiskBandwidth, resource.DecimalSI)
	for _, port := range d.BlockedPorts {
		l.BlockedPorts = append(l.BlockedPorts, int(port))
	}
	return l
}

func (l *MachineLimits) addFlags(fs *pflag.FlagSet) {
	fs.IntVar(&l.FirstUID, "qemu-guests-first-uid", l.FirstUID, "hosting: first of 65536 unused user and group IDs. If the "+
		"controller runs as root, each virtual machine runs with one of them. Use 0 to run them as the controller's user.")
	fs.StringSliceVar(&l.Deny, "qemu-guests-deny", l.Deny, "hosting: IPv4 addresses and networks (CIDR) that virtual machines cannot connect to, "+
		"such as the public address of this host's router. It takes precedence over --qemu-guests-reach, and also applies to running machines.")
	fs.BoolVar(&l.NestedVirtualization, "qemu-guests-nested-virtualization", l.NestedVirtualization, "hosting: let virtual machines use "+
		"the CPU's virtualization extensions. This exposes more of the host's kernel, so enable it only for trusted tenants.")
	fs.IntVar(&l.Connections, "qemu-guests-max-connections", l.Connections, "hosting: maximum number of outbound TCP connections of "+
		"each virtual machine, and of inbound connections to each of its ports. UDP flows are limited to a quarter of it. Use 0 for no limit.")
	fs.Var(&l.Bandwidth, "qemu-guests-bandwidth",
		"hosting: network throughput of each virtual machine in each direction, such as 10MB/s or 80Mbit/s. Use 0 for no limit.")
	fs.Var(&l.DiskBandwidth, "qemu-guests-disk-bandwidth", "hosting: disk throughput of each virtual machine, such as 100MB/s. Use 0 for no limit.")
	fs.Int64Var(&l.DiskOperations, "qemu-guests-disk-iops", l.DiskOperations,
		"hosting: disk reads and writes per second of each virtual machine. Use 0 for no limit.")
	fs.IntSliceVar(&l.BlockedPorts, "qemu-guests-blocked-ports", l.BlockedPorts,
		"hosting: TCP and UDP ports on the internet that virtual machines cannot connect to. Use 0 to block none.")
}

// limits validates and converts the flags.
func (l *MachineLimits) limits() (vm.Limits, error) {
	out := vm.Limits{Connections: l.Connections, Bandwidth: l.Bandwidth.Value(), DiskBandwidth: l.DiskBandwidth.Value(), DiskOperations: l.DiskOperations}
	var errs []error
	check := func(flag string, value, least, most int64) {
		if value != 0 && (value < least || value > most) {
			errs = append(errs, fmt.Errorf("--qemu-guests-%s %d: must be from %d to %d, or 0 to disable it", flag, value, least, most))
		}
	}
	checkRate := func(flag string, value, least int64) {
		if value != 0 && (value < least || value > 1e12) {
			errs = append(errs, fmt.Errorf("--qemu-guests-%s %s/s: must be from %dkB/s to 1TB/s, or 0 to disable it", flag, units.FormatSize(value), least/1000))
		}
	}
	check("first-uid", int64(l.FirstUID), 1000, math.MaxInt32-math.MaxUint16)
	check("max-connections", int64(out.Connections), 4, 1e6)
	checkRate("bandwidth", out.Bandwidth, 1e4)
	checkRate("disk-bandwidth", out.DiskBandwidth, 1e5)
	check("disk-iops", out.DiskOperations, 1, 1e9)
	for _, port := range l.BlockedPorts {
		check("blocked-ports", int64(port), 1, math.MaxUint16)
		out.BlockedPorts = append(out.BlockedPorts, uint16(port))
	}
	_, err := l.deny()
	return out, errors.Join(append(errs, err)...)
}

// deny parses the networks in the Deny field.
func (l *MachineLimits) deny() ([]netip.Prefix, error) {
	deny, err := qemu.ParseDeny(l.Deny)
	if err != nil {
		return nil, fmt.Errorf("--qemu-guests-deny %w", err)
	}
	return deny, nil
}

// machines returns the qemu provider.
func (m *Market) machines(agent string) (*supervisor.Provider, error) {
	program, err := qemu.FindProgram(agent)
	if err != nil {
		return nil, fmt.Errorf("--qemu-guests-dir: %w", err)
	}
	reach, err := m.reach()
	if err != nil {
		return nil, err
	}
	limits, err := m.MachineLimits.limits()
	if err != nil {
		return nil, err
	}
	deny, err := m.MachineLimits.deny()
	if err != nil {
		return nil, err
	}
	return qemu.New(qemu.Config{
		Config:  supervisor.Config{Dir: m.MachinesDir, Agent: agent, Address: m.MachinesAddress},
		Program: program, Reach: reach, Limits: limits, FirstUID: m.MachineLimits.FirstUID,
		Deny: deny, NestedVirtualization: m.MachineLimits.NestedVirtualization,
	})
}

// reach parses the networks in the MachinesReach field.
func (m *Market) reach() ([]netip.Prefix, error) {
	reach, err := qemu.ParseReach(m.MachinesReach)
	if err != nil {
		return nil, fmt.Errorf("--qemu-guests-reach %w", err)
	}
	return reach, nil
}
