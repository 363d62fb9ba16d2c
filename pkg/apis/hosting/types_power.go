package hosting

// PowerState is the desired power state of a guest.
type PowerState string

const (
	// PowerRunning means that the guest should run.
	PowerRunning PowerState = "Running"
	// PowerStopped means that the guest should be shut down, and that its disk is kept.
	PowerStopped PowerState = "Stopped"
)

// PowerOffPolicy controls what happens when a guest powers itself off.
type PowerOffPolicy string

const (
	// PowerOffRelease ends the guest permanently.
	PowerOffRelease PowerOffPolicy = "Release"
	// PowerOffStop keeps the guest and its disk, so that it can be started again.
	PowerOffStop PowerOffPolicy = "Stop"
)

// Suspension is a host's decision to stop a tenant's guests.
type Suspension struct {
	// reason explains the suspension to the tenant, at most 256 bytes. For a rented guest, it is
	// published in the receipt.
	Reason string
}
