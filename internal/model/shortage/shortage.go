// Package shortage names the conditions of a ComputeOffer whose host is short of a resource. It imports nothing,
// because every external provider links it.
package shortage

// Each condition is False during a shortage, and otherwise absent. Neither pauses bidding.
const (
	ConditionDiskAvailable   = "DiskAvailable"
	ConditionMemoryAvailable = "MemoryAvailable"
)
