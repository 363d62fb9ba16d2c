package hosting

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ManagedDeploymentLease acquires, renews or releases the exclusive right to call the provider for a
// ManagedDeployment. You send it to the lease subresource, and it is not stored as an object. The
// clock of the server's store determines when the lease expires.
type ManagedDeploymentLease struct {
	metav1.TypeMeta
	// Standard object's metadata. The name is optional.
	metav1.ObjectMeta
	// spec contains the parameters of the request.
	Spec ManagedDeploymentLeaseSpec
	// status describes the granted lease.
	Status ManagedDeploymentLeaseStatus
}

// ManagedDeploymentLeaseSpec contains the parameters of a lease request.
type ManagedDeploymentLeaseSpec struct {
	// holder identifies the caller, at most 253 bytes. It is reported to other callers that wait for the
	// lease.
	Holder string
	// host names the machine whose disks the lease holder can access. The name is at most 253 bytes
	// long. It must match the deployment's status.host if that field is set.
	Host string
	// ledgerToken is the highest fencing token that the provider has seen. The new lease gets a
	// higher token.
	LedgerToken int64
	// fencingToken identifies the lease to renew or release. Omit it to acquire a new lease.
	FencingToken int64
	// release, if true, asks the server to release the lease.
	Release bool
}

// ManagedDeploymentLeaseStatus describes a granted lease.
type ManagedDeploymentLeaseStatus struct {
	// fencingToken is the token of the lease. It is unique among all leases of the deployment.
	FencingToken int64
	// durationSeconds is how long the lease lasts from the time of the request, unless it is renewed.
	DurationSeconds int32
}
