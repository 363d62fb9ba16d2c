package provider

import "context"

// DiskMeter is a Provider that can measure how much space its guests occupy. Implementing this
// interface is optional.
type DiskMeter interface {
	// DiskUsage returns the bytes that are allocated to each guest's disk, by the guest's name. The
	// result omits a guest that has no disk, or whose disk cannot be measured.
	//
	// The controller calls DiskUsage periodically and without a lease, so the call must not change
	// anything. A slow call delays only other measurements. A guest controls the content of its disk,
	// so the provider must limit the work of each call.
	DiskUsage(ctx context.Context, r Ref) (map[string]int64, error)
}
