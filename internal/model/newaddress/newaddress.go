// Package newaddress defines how the owner of a guest accepts an address that the host has changed.
package newaddress

// Annotation lets the requester replace the endpoints of a ComputeContract. Its value is
// status.receipt.cid, which changes with the endpoints, so it permits only one change.
const Annotation = "infra.socialweb.computer/accept-address"

// These are reasons for ReceiptCurrent=False. Both mean that the host keys are unchanged.
const (
	// ReasonChanged means that the receipt has other endpoints, which the owner can accept.
	ReasonChanged = "AddressChanged"
	// ReasonRefused means that a new address is not allowed, or that the login there has failed.
	ReasonRefused = "AddressRefused"
)
