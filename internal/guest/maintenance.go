package guest

// Maintenance is a mode in which systemd runs no services and waits for an administrator. It is empty
// for a guest that runs normally. The agent appends the mode to its SSH identification.
type Maintenance string

// The modes are named after their systemd targets.
const (
	// Emergency follows a failed boot, usually because a file system cannot be mounted.
	Emergency Maintenance = "emergency"
	// Rescue is systemd's single-user mode.
	Rescue Maintenance = "rescue"
)

// MaintenanceModes lists the modes.
var MaintenanceModes = []Maintenance{Emergency, Rescue}

// Marker returns the directory that exists while the guest is in the mode. It is the runtime directory
// of a unit that [CloudConfig] installs.
func (m Maintenance) Marker() string { return "/run/infra-guest-" + string(m) }

// ServerVersion returns the SSH identification of an agent in this mode. The identification names
// the software as "OpenSSH", because OpenSSH's client sends the request eow@openssh.com only to
// OpenSSH servers. That request reports that the client's output was closed.
func (m Maintenance) ServerVersion() string {
	const version = "SSH-2.0-OpenSSH_compatible infra-guest"
	if m == "" {
		return version
	}
	return version + " " + string(m)
}
