package harness

import "time"

// Options configures a control plane. The zero value starts two replicas with the production flags,
// apart from the changes that are needed to run on loopback addresses.
type Options struct {
	// Replicas is the number of infra-apiserver processes. The default is two.
	Replicas int
	// Accounts are additional PDS accounts. The account "alice" always exists and belongs to the
	// default AtprotoRepo.
	Accounts []string
	// Peers are the accounts of a second reference PDS that shares the did:plc directory. If Peers
	// is empty, the second PDS is not started.
	Peers []string
	// Hosting also registers the hosting API group.
	Hosting bool
	// Controllers is the number of infra-controller processes. They elect one leader.
	Controllers int
	// APIServerFlags, ControllerManagerFlags, ReplicaFlags and ControllerFlags are appended to the
	// default flags. "{dir}" is replaced with the control plane's directory.
	APIServerFlags, ControllerManagerFlags, ReplicaFlags, ControllerFlags []string
	// Files maps relative paths to contents. The files are written to the control plane's directory
	// before any process starts, so that flags can refer to them.
	Files map[string]string
	// NoControllerManager disables kube-controller-manager.
	NoControllerManager bool
	// If AtEnd is set, the harness calls it after the controllers have stopped. Use it to clean up
	// anything that the controllers left running.
	AtEnd func(*Plane) error
	// NoRepo omits the default AtprotoRepo, so that objects have no records.
	NoRepo bool
	// EndpointDelay is how long a replica still receives new connections after SIGTERM. It
	// simulates the time that a cluster needs to propagate an endpoint change.
	EndpointDelay time.Duration
}

const (
	// Namespace is the namespace in which the server runs.
	Namespace = "infra-system"
	// ServiceName is the name of the server's Service.
	ServiceName = "infra-apiserver"
	// ServiceAccount is the service account that the server runs as.
	ServiceAccount = "infra-apiserver"
	// CredentialsNamespace holds the credentials of accounts.
	CredentialsNamespace = "infra-credentials"
	// RepoName is the name of the default AtprotoRepo and of its credentials.
	RepoName = "default"

	// ownerName is the account of the default AtprotoRepo.
	ownerName = "alice"
)
