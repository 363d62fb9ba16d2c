// Package provider defines the interface between the hosting controller and the providers that run
// guests. It also contains the plan derived from a ManagedDeployment, fingerprints and error codes.
//
// A provider stores a ledger with its guests. The ledger contains the plan and the highest fencing
// token seen. The provider checks the token before every change, and keeps the ledger after the guests
// are deleted so that a delayed call cannot recreate them.
package provider
