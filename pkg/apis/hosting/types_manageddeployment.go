package hosting

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DeploymentPhase summarizes the state of the guests of a ManagedDeployment.
type DeploymentPhase string

const (
	// DeploymentPending means that no provider has been called yet.
	DeploymentPending DeploymentPhase = "Pending"
	// DeploymentProvisioning means that the provider is creating the guests.
	DeploymentProvisioning DeploymentPhase = "Provisioning"
	// DeploymentReady means that every guest is running and responding.
	DeploymentReady DeploymentPhase = "Ready"
	// DeploymentDegraded means that existing guests have stopped responding.
	DeploymentDegraded DeploymentPhase = "Degraded"
	// DeploymentStopped means that no guest is running, and that the disks are kept.
	DeploymentStopped DeploymentPhase = "Stopped"
	// DeploymentEnded means that every guest has powered itself off.
	DeploymentEnded DeploymentPhase = "Ended"
	// DeploymentFailed means that the guests cannot be created or are lost. See status.diagnosticCode for
	// the cause.
	DeploymentFailed DeploymentPhase = "Failed"
)

// GuestPhase is the lifecycle phase of a guest.
type GuestPhase string

const (
	// GuestStarting means that the guest was started but is not responding yet.
	GuestStarting GuestPhase = "Starting"
	// GuestRunning means that the guest accepts SSH connections.
	GuestRunning GuestPhase = "Running"
	// GuestStopped means that the guest is shut down and its disk is kept. See reason for the cause.
	GuestStopped GuestPhase = "Stopped"
	// GuestEnded means that the guest has powered itself off. It is not restarted automatically.
	GuestEnded GuestPhase = "Ended"
	// GuestLost means that the guest was stopped externally and will be restarted with its disk. If the
	// deployment is Failed, the disk is lost.
	GuestLost GuestPhase = "Lost"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ManagedDeployment describes the guests that a provider runs for a tenant. The hosting controller
// reconciles it.
type ManagedDeployment struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec is the desired state.
	Spec ManagedDeploymentSpec
	// status is the observed state. The hosting controller writes it.
	Status ManagedDeploymentStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ManagedDeploymentList is a list of ManagedDeployments.
type ManagedDeploymentList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []ManagedDeployment
}

// ManagedDeploymentSpec is the desired state of a ManagedDeployment.
type ManagedDeploymentSpec struct {
	// tenant is the account (DID) that uses the guests. It is immutable.
	Tenant string
	// provider is the name of the provider that runs the guests, a DNS-1123 label. It is immutable.
	Provider string
	// region is the provider's region, a DNS-1123 label. If the provider has no regions, as with the
	// built-in providers, it only describes the location. It is immutable.
	Region string
	// identity identifies the guests to the provider and is the prefix of their names. It is a
	// DNS-1123 label of at most 40 characters. It is immutable, and cannot be reused after the
	// guests are deleted.
	Identity string
	// paused prevents guests from being created, changed or restarted. It does not prevent deletion.
	Paused bool
	// deleteProtection prevents the deletion of the deployment, unless the annotation
	// hosting.socialweb.computer/delete-generation equals the deployment's metadata.generation.
	DeleteProtection bool
	// sshAuthorizedKeys lists the public keys that can log in to the guests, in authorized_keys format. At
	// most 64 keys are allowed, each at most 8192 bytes.
	SSHAuthorizedKeys []string
	// workloads lists groups of identical guests, 1 to 32, with unique names. They can contain at most
	// 1024 guests in total.
	Workloads []Workload
	// powerState is the desired power state of the guests: Running (the default) or Stopped.
	// Stopped guests keep their disks and endpoints. For a rented guest, the bidder copies
	// powerState, restartToken and onPowerOff from the award.
	PowerState PowerState
	// restartToken is a string of at most 64 bytes. Changing it to a value that is not empty
	// restarts the guests. Such a change also starts guests that have powered themselves off.
	RestartToken string
	// onPowerOff controls the phase of a guest that powers itself off. With Release (the default),
	// the guest becomes Ended. With Stop, it becomes Stopped. A change from Stop to Release takes
	// effect at the next start or restart.
	OnPowerOff PowerOffPolicy
	// suspension stops the guests regardless of powerState, and keeps their disks. A tenant cannot start
	// a suspended guest. Remove this field to end the suspension.
	Suspension *Suspension
	// eviction ends a rented guest at a given time. The bidder first announces the time to the tenant,
	// and then deletes the deployment. The disk is kept as for any other deletion. If the offer also
	// has a drain, the earlier time applies. Remove this field before that time to cancel the
	// eviction.
	Eviction *Eviction
	// keepSeconds is how many seconds the guest's disk is kept after the deployment is deleted. The
	// range is 0 to 2592000 (30 days). This field requires exactly one guest, and a provider that
	// can keep disks. If the field was never set, the disk is deleted with the deployment.
	KeepSeconds *int32
	// keptDisk is the id of a disk that was kept from an ended guest of the same tenant. The guest
	// starts from that disk instead of a new one. This field requires exactly one guest, and is
	// immutable.
	KeptDisk string
}

// Eviction schedules the deletion of one rented guest.
type Eviction struct {
	// at is the time at which the guest is deleted.
	At metav1.Time
	// reason explains the eviction to the tenant, at most 256 bytes. It is published in a public record.
	Reason string
}

// Workload is a group of identical guests.
type Workload struct {
	// name of the workload, a DNS-1123 label of at most 16 characters.
	Name string
	// image is the provider-specific reference to the guests' image, at most 2048 bytes. If empty, the
	// provider uses its default image.
	Image string
	// replicas is the number of guests, 1 to 256.
	Replicas *int32
	// cpu is the number of CPU cores of each guest, 1m to 4096. If omitted, the provider chooses.
	CPU *resource.Quantity
	// memory of each guest in bytes, 1Mi to 64Ti. If omitted, the provider chooses.
	Memory *resource.Quantity
	// storage of each guest in bytes, 1Mi to 1Pi. If omitted, the provider chooses.
	Storage *resource.Quantity
	// ports lists the ports that each guest exposes in addition to SSH, at most 32, with unique names and
	// numbers.
	Ports []WorkloadPort
	// secretReferences lists up to 32 secrets in the provider's secret stores. The provider
	// delivers them to each guest. This field never contains secret values.
	SecretReferences []SecretReference
}

// WorkloadPort is a port of a guest.
type WorkloadPort struct {
	// name of the port, a DNS-1123 label other than ssh.
	Name string
	// port that a program in the guest listens on, 1 to 65535.
	Port int32
}

// SecretReference names a secret in one of the provider's secret stores.
type SecretReference struct {
	// store is the name of the secret store, a DNS-1123 subdomain.
	Store string
	// name of the secret in the store, at most 253 bytes.
	Name string
	// version of the secret, at most 253 bytes. Defaults to the latest version.
	Version string
}

// ManagedDeploymentStatus is the observed state of the guests.
type ManagedDeploymentStatus struct {
	// observedGeneration is the metadata.generation that the provider most recently applied.
	ObservedGeneration int64
	// phase of the deployment: Pending, Provisioning, Ready, Degraded, Stopped, Ended or Failed.
	Phase DeploymentPhase
	// fencingToken is the token of the most recent lease. A status update must include the current
	// value. A provider rejects any token lower than the highest that it has seen.
	FencingToken int64
	// host is the machine whose local disk stores the guests. Once this field is set, only the
	// controller on that machine can acquire the lease.
	Host string
	// planFingerprint is the fingerprint of the plan most recently sent to the provider.
	PlanFingerprint string
	// diagnosticCode is a machine-readable reason why the deployment is not Ready. The provider's error
	// message appears only in the controller's log.
	DiagnosticCode string
	// keptUntil is the time until which the provider keeps the disk. It is set only if the
	// provider's ledger shows that the guest has been deleted.
	KeptUntil *metav1.Time
	// guests lists the status of each guest by name.
	Guests []GuestStatus
	// conditions of the deployment: Ready, Booted and Isolated.
	Conditions []metav1.Condition
}

// GuestStatus is the observed state of a guest.
type GuestStatus struct {
	// name of the guest, composed of the identity, workload and replica.
	Name string
	// workload is the name of the workload that the guest belongs to.
	Workload string
	// replica is the zero-based index of the guest in its workload.
	Replica int32
	// phase of the guest: Starting, Running, Stopped, Ended or Lost.
	Phase GuestPhase
	// endpoints lists the guest's addresses: one named ssh, and one for each port.
	Endpoints []GuestEndpoint
	// sshHostKeys lists the guest's public host keys, in authorized_keys format.
	SSHHostKeys []string
	// exitCode is the exit code of the guest's task, set once the guest is Ended. It is absent if the
	// guest had no task.
	ExitCode *int32
	// reason is a machine-readable reason why the guest is Stopped, Ended or Lost, or cannot start.
	Reason string
	// endsAt is the time at which the provider will stop the guest, if the provider has given notice.
	EndsAt *metav1.Time
	// diskUsage is the approximate space, in bytes, that the guest's disk occupies on the host. It is
	// absent if the provider does not measure it.
	DiskUsage *resource.Quantity
}

// GuestEndpoint is an address at which a guest is reachable.
type GuestEndpoint struct {
	// name of the port. The SSH port is named ssh.
	Name string
	// address is a host name or an IP address.
	Address string
	// port is the port number, 1 to 65535.
	Port int32
}
