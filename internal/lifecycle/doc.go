// Package lifecycle computes a deployment's next status and actions from the observed state of the
// deployment and its ComputeContracts. It does no I/O and reads no clock.
//
// The durable state is status.requests. A contract has an entry there from before its ComputeContract
// is created until after it is deleted. The caller first writes the next status with the
// resourceVersion that it read, and only then applies the actions. A caller with a stale deployment
// therefore gets a Conflict, and a crash between any two steps is recoverable.
//
// To start a contract, the controller adds the entry, applies the ComputeContract with the
// deployment's own field manager, and stores its UID in the entry. To end a contract, it marks the
// entry as superseded, patches spec.release, and deletes the finished ComputeContract by UID. The
// ComputeContract keeps its finalizer until the deployment has recorded the outcome.
//
// A contract that is being replaced has a second entry in status.replacements; see replacement.go.
//
// Start reading with deployment.go, observed.go, decide.go and step.go.
package lifecycle
