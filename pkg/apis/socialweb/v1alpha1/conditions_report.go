package v1alpha1

// These condition types of a ComputeContract repeat what the guest's agent reports. Each is present only while it
// is True. The report is read with the guest's checks and routes, and with each backup.
const (
	// ConditionDiskPressure is True while the guest's disk is more than 90% full.
	ConditionDiskPressure = "DiskPressure"
	// ConditionMemoryPressure is True if the kernel has killed a process for lack of memory. The time of its
	// transition is that of the kill, and it counts for a day from then.
	ConditionMemoryPressure = "MemoryPressure"
	// ConditionGuestCrashed is True if the guest has started again without having shut down. The time of its
	// transition is that of the start, and it counts for a day from then.
	ConditionGuestCrashed = "GuestCrashed"
)

// Reasons for DiskPressure, MemoryPressure and GuestCrashed.
const (
	// ReasonDiskAlmostFull means that the guest's services can still write.
	ReasonDiskAlmostFull = "DiskAlmostFull"
	// ReasonDiskFull means that the guest's disk has no room for more data, or for more files.
	ReasonDiskFull = "DiskFull"
	// ReasonOutOfMemory is the reason for MemoryPressure=True.
	ReasonOutOfMemory = "OutOfMemory"
	// ReasonCrashed is the reason for GuestCrashed=True.
	ReasonCrashed = "Crashed"
)
