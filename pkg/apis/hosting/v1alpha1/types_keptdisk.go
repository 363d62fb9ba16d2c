package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// KeptDisksStatus describes the disks that an offer's provider keeps for ended guests.
type KeptDisksStatus struct {
	// provider is the name of the provider that keeps the disks.
	// +required
	Provider string `json:"provider"`
	// items lists the disks, newest first. At most 1000 are listed.
	// +optional
	// +listType=atomic
	Items []KeptDisk `json:"items,omitempty"`
}

// KeptDisk is the disk of an ended guest. It does not count toward any capacity or quota.
type KeptDisk struct {
	// name is the spec.identity of the ManagedDeployment that last had the disk.
	// +required
	Name string `json:"name"`
	// id is the spec.identity of the ManagedDeployment that created the disk. It never changes.
	// +required
	ID string `json:"id"`
	// tenant is the account (DID) that can undelete the disk.
	// +required
	Tenant string `json:"tenant"`
	// region is the provider's region in which the disk is stored.
	// +optional
	Region string `json:"region,omitempty"`
	// host is the machine that stores the disk. It is set only if the provider stores its guests on
	// one machine.
	// +optional
	Host string `json:"host,omitempty"`
	// size is the size of the guest that had the disk.
	// +optional
	Size GuestSize `json:"size,omitzero"`
	// usedBytes is the space that the disk occupies. It is 0 if that is unknown.
	// +optional
	UsedBytes int64 `json:"usedBytes,omitempty"`
	// keptAt is when the guest ended.
	// +required
	KeptAt metav1.Time `json:"keptAt"`
	// keptUntil is when the disk is deleted, unless the host needs the space earlier.
	// +required
	KeptUntil metav1.Time `json:"keptUntil"`
}
