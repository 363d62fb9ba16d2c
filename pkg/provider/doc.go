// Package provider defines the interface between the hosting controller and the providers that run
// guests. It also defines fingerprints, error codes and plans. A plan is derived from a
// ManagedDeployment.
//
// A provider stores a ledger next to each deployment's guests. The ledger contains the plan and the
// highest fencing token that the provider has seen. The provider checks the token before every
// change. It keeps the ledger after the guests are deleted, so that a delayed call cannot recreate
// them.
package provider
