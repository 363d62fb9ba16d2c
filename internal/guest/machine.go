package guest

import "net/netip"

// Network is that of a guest which is a virtual machine: the same in each, for it leads
// nowhere but to the host's process that runs the machine.
var Network = struct {
	Prefix           netip.Prefix
	Address, Gateway netip.Addr
}{
	Prefix:  netip.MustParsePrefix("192.168.127.0/24"),
	Address: netip.MustParseAddr("192.168.127.2"),
	Gateway: netip.MustParseAddr("192.168.127.1"), // and nameserver
}

const (
	// MachinePort is where the agent of a virtual machine serves ssh: 22 stays the system's.
	MachinePort = 4022
	// MachineLine is the name of the port (virtio-serial) by which agent and host talk, a
	// Word on each line.
	MachineLine = "computer.socialweb.guest"
)

// ClientVersionPrefix begins the SSH identification of the requester's clients. The agent serves these
// clients itself, even if the image has OpenSSH.
const ClientVersionPrefix = "SSH-2.0-infra-"

// ClockBanner begins the SSH banner with which the agent refuses a certificate that is expired or not yet valid.
// The guest's time follows in the format of RFC 3339.
const ClockBanner = "infra-guest: the certificate is not valid at this guest's time, which is "

// HostMessage is what agent and host tell each other.
type HostMessage struct {
	// HostKey is the public one, as a line of authorized_keys. The agent tells it before it
	// serves ssh.
	HostKey string `json:"hostKey,omitempty"`
	// End comes before a guest powers itself off.
	End *End `json:"end,omitempty"`
	// Stop is the host's word: the machine shall end, and come back.
	Stop bool `json:"stop,omitempty"`
	// Sync is sent by the host before it kills the machine. The agent writes all cached data to the disks.
	Sync bool `json:"sync,omitempty"`
	// Synced is the agent's reply to Sync.
	Synced bool `json:"synced,omitempty"`
	// Ready is sent by the agent of a pooled machine when the machine has finished booting.
	Ready bool `json:"ready,omitempty"`
	// MetaData is sent by the host to hand a pooled machine over. It replaces the meta-data of the seed.
	MetaData string `json:"metaData,omitempty"`
	// HandedOver is the agent's reply once it has applied MetaData.
	HandedOver bool `json:"handedOver,omitempty"`
}
