package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DeploymentPhase summarizes the state of the guests of a ManagedDeployment.
// +enum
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
// +enum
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

// +genclient
// +genclient:nonNamespaced
// +genclient:method=RequestLease,verb=create,subresource=lease,input=ManagedDeploymentLease,result=ManagedDeploymentLease
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ManagedDeployment describes the guests that a provider runs for a tenant. The hosting controller
// reconciles it.
type ManagedDeployment struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec is the desired state.
	// +optional
	Spec ManagedDeploymentSpec `json:"spec,omitempty"`
	// status is the observed state. The hosting controller writes it.
	// +optional
	Status ManagedDeploymentStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ManagedDeploymentList is a list of ManagedDeployments.
type ManagedDeploymentList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []ManagedDeployment `json:"items"`
}

// ManagedDeploymentSpec is the desired state of a ManagedDeployment.
type ManagedDeploymentSpec struct {
	// tenant is the account (DID) that uses the guests. It is immutable.
	// +required
	Tenant string `json:"tenant"`
	// provider is the name of the provider that runs the guests, a DNS-1123 label. It is immutable.
	// +required
	Provider string `json:"provider"`
	// region is the provider's region, a DNS-1123 label. If the provider has no regions, as with the
	// built-in providers, it only describes the location. It is immutable.
	// +optional
	Region string `json:"region,omitempty"`
	// identity identifies the guests to the provider and is the prefix of their names. It is a
	// DNS-1123 label of at most 40 characters. It is immutable, and cannot be reused after the
	// guests are deleted.
	// +required
	Identity string `json:"identity"`
	// paused prevents guests from being created, changed or restarted. It does not prevent deletion.
	// +optional
	Paused bool `json:"paused,omitempty"`
	// deleteProtection prevents the deletion of the deployment, unless the annotation
	// hosting.socialweb.computer/delete-generation equals the deployment's metadata.generation.
	// +optional
	DeleteProtection bool `json:"deleteProtection,omitempty"`
	// sshAuthorizedKeys lists the public keys that can log in to the guests, in authorized_keys format. At
	// most 64 keys are allowed, each at most 8192 bytes.
	// +optional
	// +listType=atomic
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	// workloads lists groups of identical guests, 1 to 32, with unique names. They can contain at most
	// 1024 guests in total.
	// +required
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Workloads []Workload `json:"workloads" patchStrategy:"merge" patchMergeKey:"name"`
	// powerState is the desired power state of the guests: Running (the default) or Stopped.
	// Stopped guests keep their disks and endpoints. For a rented guest, the bidder copies
	// powerState, restartToken and onPowerOff from the award.
	// +optional
	PowerState PowerState `json:"powerState,omitempty"`
	// restartToken is a string of at most 64 bytes. Changing it to a value that is not empty
	// restarts the guests. Such a change also starts guests that have powered themselves off.
	// +optional
	RestartToken string `json:"restartToken,omitempty"`
	// onPowerOff controls the phase of a guest that powers itself off. With Release (the default),
	// the guest becomes Ended. With Stop, it becomes Stopped. A change from Stop to Release takes
	// effect at the next start or restart.
	// +optional
	OnPowerOff PowerOffPolicy `json:"onPowerOff,omitempty"`
	// suspension stops the guests regardless of powerState, and keeps their disks. A tenant cannot start
	// a suspended guest. Remove this field to end the suspension.
	// +optional
	Suspension *Suspension `json:"suspension,omitempty"`
	// eviction ends a rented guest at a given time. The bidder first announces the time to the tenant,
	// and then deletes the deployment. The disk is kept as for any other deletion. If the offer also
	// has a drain, the earlier time applies. Remove this field before that time to cancel the
	// eviction.
	// +optional
	Eviction *Eviction `json:"eviction,omitempty"`
	// keepSeconds is how many seconds the guest's disk is kept after the deployment is deleted. The
	// range is 0 to 2592000 (30 days). This field requires exactly one guest, and a provider that
	// can keep disks. If the field was never set, the disk is deleted with the deployment.
	// +optional
	KeepSeconds *int32 `json:"keepSeconds,omitempty"`
	// keptDisk is the id of a disk that was kept from an ended guest of the same tenant. The guest
	// starts from that disk instead of a new one. This field requires exactly one guest, and is
	// immutable.
	// +optional
	KeptDisk string `json:"keptDisk,omitempty"`
}

// Eviction schedules the deletion of one rented guest.
type Eviction struct {
	// at is the time at which the guest is deleted.
	// +required
	At metav1.Time `json:"at"`
	// reason explains the eviction to the tenant, at most 256 bytes. It is published in a public record.
	// +optional
	Reason string `json:"reason,omitempty"`
}

// Workload is a group of identical guests.
type Workload struct {
	// name of the workload, a DNS-1123 label of at most 16 characters.
	// +required
	Name string `json:"name"`
	// image is the provider-specific reference to the guests' image, at most 2048 bytes. If empty, the
	// provider uses its default image.
	// +optional
	Image string `json:"image,omitempty"`
	// replicas is the number of guests, 1 to 256.
	// +optional
	// +default=1
	Replicas *int32 `json:"replicas,omitempty"`
	// cpu is the number of CPU cores of each guest, 1m to 4096. If omitted, the provider chooses.
	// +optional
	CPU *resource.Quantity `json:"cpu,omitempty"`
	// memory of each guest in bytes, 1Mi to 64Ti. If omitted, the provider chooses.
	// +optional
	Memory *resource.Quantity `json:"memory,omitempty"`
	// storage of each guest in bytes, 1Mi to 1Pi. If omitted, the provider chooses.
	// +optional
	Storage *resource.Quantity `json:"storage,omitempty"`
	// ports lists the ports that each guest exposes in addition to SSH, at most 32, with unique names and
	// numbers.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Ports []WorkloadPort `json:"ports,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// secretReferences lists up to 32 secrets in the provider's secret stores. The provider
	// delivers them to each guest. This field never contains secret values.
	// +optional
	// +listType=atomic
	SecretReferences []SecretReference `json:"secretReferences,omitempty"`
}

// WorkloadPort is a port of a guest.
type WorkloadPort struct {
	// name of the port, a DNS-1123 label other than ssh.
	// +required
	Name string `json:"name"`
	// port that a program in the guest listens on, 1 to 65535.
	// +required
	Port int32 `json:"port"`
}

// SecretReference names a secret in one of the provider's secret stores.
type SecretReference struct {
	// store is the name of the secret store, a DNS-1123 subdomain.
	// +required
	Store string `json:"store"`
	// name of the secret in the store, at most 253 bytes.
	// +required
	Name string `json:"name"`
	// version of the secret, at most 253 bytes. Defaults to the latest version.
	// +optional
	Version string `json:"version,omitempty"`
}

// ManagedDeploymentStatus is the observed state of the guests.
type ManagedDeploymentStatus struct {
	// observedGeneration is the metadata.generation that the provider most recently applied.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// phase of the deployment: Pending, Provisioning, Ready, Degraded, Stopped, Ended or Failed.
	// +optional
	Phase DeploymentPhase `json:"phase,omitempty"`
	// fencingToken is the token of the most recent lease. A status update must include the current
	// value. A provider rejects any token lower than the highest that it has seen.
	// +optional
	FencingToken int64 `json:"fencingToken,omitempty"`
	// host is the machine whose local disk stores the guests. Once this field is set, only the
	// controller on that machine can acquire the lease.
	// +optional
	Host string `json:"host,omitempty"`
	// planFingerprint is the fingerprint of the plan most recently sent to the provider.
	// +optional
	PlanFingerprint string `json:"planFingerprint,omitempty"`
	// diagnosticCode is a machine-readable reason why the deployment is not Ready. The provider's error
	// message appears only in the controller's log.
	// +optional
	DiagnosticCode string `json:"diagnosticCode,omitempty"`
	// keptUntil is the time until which the provider keeps the disk. It is set only if the
	// provider's ledger shows that the guest has been deleted.
	// +optional
	KeptUntil *metav1.Time `json:"keptUntil,omitempty"`
	// guests lists the status of each guest by name.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Guests []GuestStatus `json:"guests,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// conditions of the deployment: Ready, Booted and Isolated.
	// +optional
	// +patchMergeKey=type
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`
}

// GuestStatus is the observed state of a guest.
type GuestStatus struct {
	// name of the guest, composed of the identity, workload and replica.
	// +required
	Name string `json:"name"`
	// workload is the name of the workload that the guest belongs to.
	// +optional
	Workload string `json:"workload,omitempty"`
	// replica is the zero-based index of the guest in its workload.
	// +optional
	Replica int32 `json:"replica,omitempty"`
	// phase of the guest: Starting, Running, Stopped, Ended or Lost.
	// +optional
	Phase GuestPhase `json:"phase,omitempty"`
	// endpoints lists the guest's addresses: one named ssh, and one for each port.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Endpoints []GuestEndpoint `json:"endpoints,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// sshHostKeys lists the guest's public host keys, in authorized_keys format.
	// +optional
	// +listType=atomic
	SSHHostKeys []string `json:"sshHostKeys,omitempty"`
	// exitCode is the exit code of the guest's task, set once the guest is Ended. It is absent if the
	// guest had no task.
	// +optional
	ExitCode *int32 `json:"exitCode,omitempty"`
	// reason is a machine-readable reason why the guest is Stopped, Ended or Lost, or cannot start.
	// +optional
	Reason string `json:"reason,omitempty"`
	// endsAt is the time at which the provider will stop the guest, if the provider has given notice.
	// +optional
	EndsAt *metav1.Time `json:"endsAt,omitempty"`
	// diskUsage is the approximate space, in bytes, that the guest's disk occupies on the host. It is
	// absent if the provider does not measure it.
	// +optional
	DiskUsage *resource.Quantity `json:"diskUsage,omitempty"`
}

// GuestEndpoint is an address at which a guest is reachable.
type GuestEndpoint struct {
	// name of the port. The SSH port is named ssh.
	// +required
	Name string `json:"name"`
	// address is a host name or an IP address.
	// +required
	Address string `json:"address"`
	// port is the port number, 1 to 65535.
	// +required
	Port int32 `json:"port"`
}
