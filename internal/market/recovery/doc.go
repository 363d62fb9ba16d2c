// Package recovery has the rules that protect guests at all times, in the server and in the controllers, by comparing
// an account's market records with what an installation has stored. For the command `kubectl infra recover`, see
// internal/market/recoverplan and internal/client/rescue instead.
//
// The main rule is that deleting a disk, or requesting a second guest for a contract, requires
// an explicit instruction. A store or a repository can be restored from a backup or lost, so the
// absence of state is never an instruction.
//
//   - claim.go: the record that names the account's one executor
//   - awards.go: the account's awards, and which of them are orphans
//   - evidence.go: what the controllers check before they request a guest
//   - earlier.go: further checks for deployments that were created again
//   - adopt.go: the ComputeContract for an orphan
//   - kept.go, undelete.go: the disks that hosts keep, and the ComputeContract that brings one back
//   - rfp.go: the conversions between ComputeContracts and rfps
//   - client.go: the subresources through which controllers and the plugin reach all of this
//
// The package reads and writes only through [market.Own], so the API server and the simulation run
// the same code. docs/recovery-operators.md describes the behavior that users see.
package recovery
