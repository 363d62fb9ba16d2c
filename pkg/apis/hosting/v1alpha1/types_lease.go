package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ManagedDeploymentLease acquires, renews or releases the exclusive right to call the provider for a
// ManagedDeployment. You send it to the lease subresource, and it is not stored as an object. The
// clock of the server's store determines when the lease expires.
type ManagedDeploymentLease struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata. The name is optional.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec contains the parameters of the request.
	// +optional
	Spec ManagedDeploymentLeaseSpec `json:"spec,omitempty"`
	// status describes the granted lease.
	// +optional
	Status ManagedDeploymentLeaseStatus `json:"status,omitempty"`
}

// ManagedDeploymentLeaseSpec contains the parameters of a lease request.
type ManagedDeploymentLeaseSpec struct {
	// holder identifies the caller, at most 253 bytes. It is reported to other callers that wait for the
	// lease.
	// +required
	Holder string `json:"holder"`
	// host names the machine whose disks the lease holder can access. The name is at most 253 bytes
	// long. It must match the deployment's status.host if that field is set.
	// +optional
	Host string `json:"host,omitempty"`
	// ledgerToken is the highest fencing token that the provider has seen. The new lease gets a
	// higher token.
	// +optional
	LedgerToken int64 `json:"ledgerToken,omitempty"`
	// fencingToken identifies the lease to renew or release. Omit it to acquire a new lease.
	// +optional
	FencingToken int64 `json:"fencingToken,omitempty"`
	// release, if true, asks the server to release the lease.
	// +optional
	Release bool `json:"release,omitempty"`
}

// ManagedDeploymentLeaseStatus describes a granted lease.
type ManagedDeploymentLeaseStatus struct {
	// fencingToken is the token of the lease. It is unique among all leases of the deployment.
	// +optional
	FencingToken int64 `json:"fencingToken,omitempty"`
	// durationSeconds is how long the lease lasts from the time of the request, unless it is renewed.
	// +optional
	DurationSeconds int32 `json:"durationSeconds,omitempty"`
}
