package supervisor

import (
	"context"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Kind is a way to run a guest as a process on this host. Its methods can be called concurrently for different
// guests.
type Kind interface {
	// Plan implements provider.Provider.
	Plan(d *provider.Deployment) (*provider.Plan, error)
	// Check verifies that guests can run on this host. The provider calls it until it succeeds once.
	Check(ctx context.Context) error
	// Prepare sets up everything that guests with the given image require. It is called before the
	// first such guest starts.
	Prepare(ctx context.Context, image string) error
	// Files returns the files that the guest's process reads when it starts, keyed by their paths in the guest's
	// directory. If the files change, the provider restarts the guest.
	Files(g *Guest) (map[string][]byte, error)
	// Command returns the program and the arguments that run the guest until it stops. The
	// arguments must include --dir followed by the guest's directory, because the provider finds
	// the process by those two arguments.
	//
	// The process stores the disk and the agent's reports in that directory. One report is the
	// public host key. The other report is state/end.json, which is written when the guest powers
	// itself off. Package guest defines that file.
	Command(g *Guest) []string
	// Isolation returns provider.Platform.Isolation for new guests.
	Isolation() string
	// OwnPorts reports whether each guest has its own network ports. If so, each of those ports
	// requires a port on the host. Otherwise the guests share the host's network.
	OwnPorts() bool
}

// Guest describes a guest to a Kind.
type Guest struct {
	*provider.PlannedGuest
	// Dir is the absolute path of the guest's directory.
	Dir string
	// SSHAuthorizedKeys lists the keys that can log in to the guest.
	SSHAuthorizedKeys []string
	// Boot is the ledger's current boot counter.
	Boot int64
	// Address is the host address at which clients reach the guest.
	Address string
	// SSH is the host port for SSH. Ports maps the names of the guest's declared ports to host ports.
	SSH   int
	Ports map[string]int
	// PoolName is the name that the guest had in a pool. It is empty if the guest was not started
	// in a pool.
	PoolName string
	// Pooled is true while the guest is in the pool.
	Pooled bool
	// Undeleted is true if the directory was a kept disk. Prepare is not called for the image of such a guest.
	Undeleted bool
}
