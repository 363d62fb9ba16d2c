package hosting

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// KeptDisksStatus describes the disks that an offer's provider keeps for ended guests.
type KeptDisksStatus struct {
	// provider is the name of the provider that keeps the disks.
	Provider string
	// items lists the disks, newest first. At most 1000 are listed.
	Items []KeptDisk
}

// KeptDisk is the disk of an ended guest. It does not count toward any capacity or quota.
type KeptDisk struct {
	// name is the spec.identity of the ManagedDeployment that last had the disk.
	Name string
	// id is the spec.identity of the ManagedDeployment that created the disk. It never changes.
	ID string
	// tenant is the account (DID) that can undelete the disk.
	Tenant string
	// region is the provider's region in which the disk is stored.
	Region string
	// host is the machine that stores the disk. It is set only if the provider stores its guests on
	// one machine.
	Host string
	// size is the size of the guest that had the disk.
	Size GuestSize
	// usedBytes is the space that the disk occupies. It is 0 if that is unknown.
	UsedBytes int64
	// keptAt is when the guest ended.
	KeptAt metav1.Time
	// keptUntil is when the disk is deleted, unless the host needs the space earlier.
	KeptUntil metav1.Time
}
