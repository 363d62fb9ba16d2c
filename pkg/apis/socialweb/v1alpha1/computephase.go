package v1alpha1

// Finished reports whether the phase is final, which means that the contract has no running guest.
func (p ComputeContractPhase) Finished() bool {
	return p == ComputeReleased || p == ComputeFailed
}
