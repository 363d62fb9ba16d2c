package socialweb

import "k8s.io/apimachinery/pkg/types"

// ContractRequest is internal controller state that links a contract to its ComputeContract. It is
// added before the ComputeContract is created, and removed after the ComputeContract is deleted. It
// is never published.
type ContractRequest struct {
	// contract is the name of the contract in spec.contracts.
	Contract string
	// computeContract is the name of the ComputeContract.
	ComputeContract string
	// uid of the ComputeContract. If empty, the ComputeContract may not have been created yet.
	UID types.UID
	// superseded is true if the contract was staged, removed or replaced after this request. The
	// request's ComputeContract is released, and is deleted once it has finished. The contract can
	// then be requested again.
	Superseded bool
}
