package socialweb

// ContractGuest describes how to reach the guest of a contract.
type ContractGuest struct {
	// contract is the name of the contract.
	Contract string
	// endpoints of the guest: one named ssh, and one for each of the contract's ports.
	Endpoints []ContractEndpoint
	// stopReason is why the guest is not running: Stopped (on request), PoweredOff (by itself) or
	// Suspended (by its host). It is empty if none of these applies.
	StopReason string
	// award is the record key of the guest's award. You can pass this key to `kubectl infra
	// undelete --award`.
	Award string
	// keepSeconds is how many seconds the host has promised to keep the disk after the guest ends.
	// It is 0 if the disk is deleted at once, and absent if the host's receipt does not state a
	// period.
	KeepSeconds *int32
}
