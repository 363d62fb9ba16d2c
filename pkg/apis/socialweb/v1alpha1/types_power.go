package v1alpha1

// PowerState is the desired power state of a guest.
// +enum
type PowerState string

const (
	// PowerRunning means that the guest should run.
	PowerRunning PowerState = "Running"
	// PowerStopped means that the guest should be shut down, and that its disk is kept.
	PowerStopped PowerState = "Stopped"
)

// PowerOffPolicy controls what happens when a guest powers itself off.
// +enum
type PowerOffPolicy string

const (
	// PowerOffRelease ends the guest permanently.
	PowerOffRelease PowerOffPolicy = "Release"
	// PowerOffStop keeps the guest and its disk, so that it can be started again.
	PowerOffStop PowerOffPolicy = "Stop"
)

// AwardPower contains the power settings that the requester publishes in an award. Default values
// are omitted.
type AwardPower struct {
	// powerState is the requested power state.
	// +optional
	PowerState PowerState `json:"powerState,omitempty"`
	// restartToken is the token of the most recent restart.
	// +optional
	RestartToken string `json:"restartToken,omitempty"`
	// onPowerOff is the policy that applies when the guest powers itself off.
	// +optional
	OnPowerOff PowerOffPolicy `json:"onPowerOff,omitempty"`
}
