package v1alpha1

// Condition types that describe the power state of a ComputeContract's guest. The deployment mirrors them.
const (
	// ConditionGuestStopped is True while the bidder reports that the guest is not running and that its
	// disk is kept. It is absent otherwise.
	ConditionGuestStopped = "GuestStopped"
	// ConditionPowerApplied reports whether the bidder has applied powerState, restartToken and
	// onPowerOff. It is absent until one of them is first used.
	ConditionPowerApplied = "PowerApplied"
)

// Reasons for GuestStopped=True.
const (
	// ReasonStopped means that the guest was stopped on request.
	ReasonStopped = "Stopped"
	// ReasonPoweredOff means that the guest has powered itself off.
	ReasonPoweredOff = "PoweredOff"
	// ReasonSuspended means that the host has suspended the guest. It is also a reason for PowerApplied=False.
	ReasonSuspended = "Suspended"
)

// Reasons for PowerApplied.
const (
	// ReasonPowerApplied is the reason for PowerApplied=True.
	ReasonPowerApplied = "PowerApplied"
	// ReasonPowerPending means that the change is in progress.
	ReasonPowerPending = "PowerPending"
	// ReasonPowerUnsupported means that the bidder's offering does not advertise power control.
	ReasonPowerUnsupported = "PowerUnsupported"
)
