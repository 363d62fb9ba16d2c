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
	// Suspended (by its host). It is empty otherwise.
	// +optional
	StopReason string `json:"stopReason,omitempty"`
}
