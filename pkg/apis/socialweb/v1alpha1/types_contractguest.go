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
}
