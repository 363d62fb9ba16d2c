package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// EndWhen controls when an EphemeralInfra ends.
type EndWhen string

const (
	// EndComplete ends the deployment as soon as every requested contract is Released or Failed, or at the
	// deadline if that is earlier.
	EndComplete EndWhen = "Complete"
	// EndDeadline ends the deployment only at the deadline.
	EndDeadline EndWhen = "Deadline"
)

// EndReason is the reason why an EphemeralInfra ended.
type EndReason string

const (
	// EndedComplete means that every requested contract was Released or Failed.
	EndedComplete EndReason = "Complete"
	// EndedDeadline means that status.expiresAt was reached.
	EndedDeadline EndReason = "Deadline"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// EphemeralInfra is a deployment that ends automatically. When it ends, its contracts are released
// and the object is deleted. Its declaration is a record of the collection
// computer.socialweb.ephemeralInfra, which you can edit through this API or at the PDS.
type EphemeralInfra struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec is the desired state. Its description, contracts, ttlSeconds and endWhen are the declaration
	// and are published in the record.
	Spec EphemeralInfraSpec
	// status is the observed state. Its phase, contracts and expiresAt are published in the record.
	Status EphemeralInfraStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// EphemeralInfraList is a list of EphemeralInfras.
type EphemeralInfraList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []EphemeralInfra
}

// EphemeralInfraSpec is the desired state of an EphemeralInfra.
type EphemeralInfraSpec struct {
	InfraSpec
	// ttlSeconds is the maximum lifetime of the deployment, measured from its creation: 60 to 315360000
	// seconds, 3600 by default. Published in the record.
	TTLSeconds *int32
	// ttlSecondsAfterFinished is how long the object is kept after the deployment ends, 0 to
	// 315360000 seconds. You can read the logs of its guests during that time. If omitted, the
	// object is deleted immediately. Published in the record.
	TTLSecondsAfterFinished *int32
	// endWhen controls when the deployment ends. With Complete (the default), it ends when every
	// requested contract is Released or Failed, or at the deadline if that is earlier. With
	// Deadline, it ends only at the deadline. Published in the record.
	EndWhen EndWhen
}

// EphemeralInfraStatus is the observed state of an EphemeralInfra.
type EphemeralInfraStatus struct {
	InfraStatus
	// expiresAt is the deadline: the creation time plus ttlSeconds. It follows a longer ttlSeconds
	// until the deployment ends, and never moves back. Published in the record.
	ExpiresAt *metav1.Time
	// endedAt is when the deployment ended.
	EndedAt *metav1.Time
	// endReason is the reason why the deployment ended: Complete or Deadline.
	EndReason EndReason
}
