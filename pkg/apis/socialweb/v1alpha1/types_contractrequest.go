package v1alpha1

import "k8s.io/apimachinery/pkg/types"

// ContractRequest is internal controller state that links a contract to its ComputeContract. It is
// added before the ComputeContract is created, and removed after the ComputeContract is deleted. It
// is never published.
type ContractRequest struct {
	// contract is the name of the contract in spec.contracts.
	// +required
	Contract string `json:"contract"`
	// computeContract is the name of the ComputeContract.
	// +required
	ComputeContract string `json:"computeContract"`
	// uid of the ComputeContract. If empty, the ComputeContract may not have been created yet.
	// +optional
	UID types.UID `json:"uid,omitempty"`
	// superseded is true if the contract was staged, removed or replaced after this request. The
	// request's ComputeContract is released, and is deleted once it has finished. The contract can
	// then be requested again.
	// +optional
	Superseded bool `json:"superseded,omitempty"`
}
