package socialweb

// ContractGuest describes how to reach the guest of a contract.
type ContractGuest struct {
	// contract is the name of the contract.
	Contract string
	// endpoints of the guest: one named ssh, and one for each of the contract's ports.
	Endpoints []ContractEndpoint
	// stopReason is why the guest is not running: Stopped (on request), PoweredOff (by itself) or
	// Suspended (by its host). It is empty otherwise.
	StopReason string
}
