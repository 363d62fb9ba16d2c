package controller

import (
	"fmt"

	"github.com/spf13/pflag"

	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// addMachineFlags adds the flags that confine each guest of the qemu provider.
func addMachineFlags(fs *pflag.FlagSet, l *qemu.Options) {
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

// machines returns the qemu provider.
func (m *Market) machines(agent string) (*supervisor.Provider, error) {
	p, err := m.MachineLimits.NewProvider(qemu.Config{Config: supervisor.Config{Dir: m.MachinesDir, Agent: agent, Address: m.MachinesAddress}})
	if err != nil {
		return nil, fmt.Errorf("--qemu-guests-dir: %w", err)
	}
	return p, nil
}
