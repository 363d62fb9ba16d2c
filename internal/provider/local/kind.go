package local

import (
	"context"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Kind is a way to run a guest as a process of this host. All of it may be called at once
// for several guests.
type Kind interface {
	// Plan implements provider.Provider.
	Plan(d *provider.Deployment) (*provider.Plan, error)
	// Check whether guests can run here. It is asked until it has said yes.
	Check(ctx context.Context) error
	// Prepare what guests of an image need before the first is started.
	Prepare(ctx context.Context, image string) error
	// Files are what the guest's process reads when it starts, by their names in the guest's
	// directory. If they change, the guest is started again.
	Files(g *Guest) (map[string][]byte, error)
	// Command runs the guest until it ends, as the program and its arguments. The process
	// is found by --dir and the guest's directory, which are among them.
	//
	// In that directory it keeps the disk, and what the agent says: state/end.json of
	// package guest once the guest has powered itself off, and the public host key.
	Command(g *Guest) []string
	// OwnPorts says that guests have ports of their own, each of which needs one of the
	// host's. Else the host's network is theirs.
	OwnPorts() bool
}

// Guest is what a Kind is told of one.
type Guest struct {
	*provider.PlannedGuest
	// Dir is its directory, an absolute path.
	Dir string
	// SSHAuthorizedKeys are those who may log in.
	SSHAuthorizedKeys []string
	// Boot is the ledger's current boot.
	Boot int64
	// Address of this host that it is reached at.
	Address string
	// SSH is the port for ssh there, and Ports are those for its own ports, by their names.
	SSH   int
	Ports map[string]int
}
