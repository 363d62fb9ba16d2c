// Package lifecycle computes a deployment's next status and actions from the observed state of the
// deployment and its ComputeContracts. It does no I/O and reads no clock.
//
// The durable state is status.requests. A contract gets an entry there before its ComputeContract
// is created. The entry stays until that ComputeContract has been deleted. The caller first writes
// the next status, using the resourceVersion that it read. Only then does it apply the actions. A
// caller with a stale deployment therefore gets a Conflict, and a crash between any two steps is
// recoverable.
//
// To start a contract, the controller adds the entry, and applies the ComputeContract with the
// deployment's own field manager. It then stores the ComputeContract's UID in the entry. To end a
// contract, the controller marks the entry as superseded and patches spec.release. When the
// ComputeContract has finished, the controller deletes it by UID. The ComputeContract keeps its
// finalizer until the deployment has recorded the outcome.
//
// A contract that is being replaced has a second entry in status.replacements; see replacement.go.
// If the contract has data, the replacement is a move; see movestate.go.
//
// Start reading with deployment.go, observed.go, decide.go and step.go.
package lifecycle
