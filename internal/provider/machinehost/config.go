package machinehost

import (
	"net/netip"
	"time"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// Config configures a provider.
type Config struct {
	// Config configures the process supervisor. Its Agent is infra-guest, which is copied into each
	// machine.
	supervisor.Config
	// Program is the path of the helper. If it is empty, the helper is looked up beside the agent.
	Program string
	// Image is the default image for guests that do not specify one. Empty means no default.
	Image string
	// Reach lists the networks that guests may connect to, in addition to public addresses that do not belong to
	// the host.
	Reach []netip.Prefix
	// Deny lists the networks that guests must not connect to. It takes precedence over Reach, and also applies to
	// guests that are already running.
	Deny []netip.Prefix
	// Advertised is the host name or address at which clients reach the guests. For example, it can
	// belong to a router or a relay. A guest that connects to this address can reach only the
	// published ports of guests. Advertised may be empty.
	Advertised string
	// SharedPorts is the inclusive range of TCP ports at Advertised that lead to the guests of any host. It is optional.
	SharedPorts [2]int
	// GatewayPorts lists the TCP ports at which this host's gateway faces the internet. Guests may connect to them.
	GatewayPorts []uint16
	// PublicAddress is an optional function that returns the host's address on the internet. Guests
	// cannot connect to that address. The function returns the zero value while the address is
	// unknown, and it must not block.
	PublicAddress func() netip.Addr
	// NestedVirtualization exposes the CPU's virtualization extensions to virtual machines. A change takes
	// effect when a machine next starts.
	NestedVirtualization bool
	// Limits apply to each machine. A change takes effect when a machine next starts.
	Limits machine.Limits
	// FirstUID is the start of a range of 65536 IDs. If this process runs as root, each virtual machine
	// runs with its own user and group ID from that range. If FirstUID is zero, machines run as the
	// same user as this process.
	FirstUID int
	// TolerateMissingPrograms creates the provider even if QEMU or crun is unusable, so that the running
	// guests are still managed. Health then reports the problem.
	TolerateMissingPrograms bool
	// ShutdownTimeout, if set, shortens the time that a machine may take to shut down.
	ShutdownTimeout time.Duration
}

// DefaultFirstUID is the start of a range of user IDs that neither distributions nor systemd
// allocate.
const DefaultFirstUID = 0x70000000

// DefaultLimits returns limits that suit untrusted guests. Port 25 is blocked to prevent spam.
func DefaultLimits() machine.Limits {
	return machine.Limits{Connections: 1024, Bandwidth: 125e6, DiskBandwidth: 250e6, DiskOperations: 5000, BlockedPorts: []uint16{25}}
}
