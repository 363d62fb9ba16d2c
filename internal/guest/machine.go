package guest

import "net/netip"

// Network contains the addresses of a guest that is a virtual machine or a system container. All machines can use the
// same addresses, because each machine has a private network. The only other member of that network
// is the host process that runs the machine.
var Network = struct {
	Prefix           netip.Prefix
	Address, Gateway netip.Addr
}{
	Prefix:  netip.MustParsePrefix("192.168.127.0/24"),
	Address: netip.MustParseAddr("192.168.127.2"),
	Gateway: netip.MustParseAddr("192.168.127.1"), // also the name server
}

const (
	// MachinePort is the port on which the agent of a virtual machine serves SSH. Port 22 is left
	// to the system's own server.
	MachinePort = 4022
	// MachineLine is the name of the virtio-serial port that connects the agent and the host. Each
	// line of text on the port contains one HostMessage.
	MachineLine = "computer.socialweb.guest"
	// ContainerLine is the Unix socket that takes the place of MachineLine in a system container.
	ContainerLine = "/run/infra-host/line"
	// ContainerMemoryEvents is a file of a system container's cgroup that has the line "oom_kill COUNT".
	ContainerMemoryEvents = "/run/infra-host/memory.events"
)

// ClientVersionPrefix is the prefix of the SSH identification string that the requester's clients
// send. The agent serves these clients itself, even if the image has OpenSSH.
const ClientVersionPrefix = "SSH-2.0-infra-"

// ClockBanner is the prefix of an SSH banner. The agent sends that banner when it refuses a
// certificate that is expired or not yet valid. The prefix is followed by the guest's time in RFC
// 3339 format.
const ClockBanner = "infra-guest: the certificate is not valid at this guest's time, which is "

// HostMessage is a message between the agent and the host.
type HostMessage struct {
	// HostKey is the guest's public host key, as an authorized_keys line. The agent sends it before
	// it serves SSH.
	HostKey string `json:"hostKey,omitempty"`
	// End is sent by the agent before the guest powers itself off.
	End *End `json:"end,omitempty"`
	// Stop is sent by the host to shut down a machine that it will start again later.
	Stop bool `json:"stop,omitempty"`
	// Sync is sent by the host before it kills the machine. The agent writes all cached data to the disks.
	Sync bool `json:"sync,omitempty"`
	// Synced is the agent's reply to Sync.
	Synced bool `json:"synced,omitempty"`
	// Ready is sent by the agent of a pooled machine when the machine has finished booting.
	Ready bool `json:"ready,omitempty"`
	// MetaData is sent by the host to hand a pooled machine over to a tenant. It replaces the
	// meta-data file of the cloud-init seed that the machine booted with.
	MetaData string `json:"metaData,omitempty"`
	// HandedOver is the agent's reply after the agent has applied MetaData.
	HandedOver bool `json:"handedOver,omitempty"`
}
