package v1alpha1

// ContractGuest describes how to reach the guest of a contract.
type ContractGuest struct {
	// contract is the name of the contract.
	// +required
	Contract string `json:"contract"`
	// endpoints of the guest: one named ssh, and one for each of the contract's ports.
	// +optional
	// +listType=atomic
	Endpoints []ContractEndpoint `json:"endpoints,omitempty"`
	// stopReason is why the guest is not running: Stopped (on request), PoweredOff (by itself) or
	// Suspended (by its host). It is empty if none of these applies.
	// +optional
	StopReason string `json:"stopReason,omitempty"`
	// award is the record key of the guest's award. You can pass this key to `kubectl infra
	// undelete --award`.
	// +optional
	Award string `json:"award,omitempty"`
	// keepSeconds is how many seconds the host has promised to keep the disk after the guest ends.
	// It is 0 if the disk is deleted at once, and absent if the host's receipt does not state a
	// period.
	// +optional
	KeepSeconds *int32 `json:"keepSeconds,omitempty"`
}
