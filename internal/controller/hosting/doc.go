// Package hosting reconciles ManagedDeployments. It calls providers to run their guests, and reports
// the state of the guests in the status.
//
// The reconciler observes the guests, gets a decision from package decision, writes the status, and
// then calls the provider. It holds a lease during provider calls. Concurrent controllers are safe
// because each lease has a higher fencing token than the previous one. The server rejects a status
// write without the latest token, and a provider rejects a token lower than one it has seen.
//
// A controller acquires a lease by posting a ManagedDeploymentLease to manageddeployments/NAME/lease.
// The lease expires after 15 seconds unless it is renewed. The server returns 409 while another
// controller holds the lease, 403 if the guests' disks are on another host, and 410 for a late
// renewal.
//
// After a deletion the provider keeps a tombstone, so that a delayed call cannot recreate the guests.
// After a crash, the next controller reads the intent from the status and finds the guests by their
// identity.
//
// Guests without a ManagedDeployment are reported but not deleted (orphans.go). A deployment that
// disagrees with its ledger is also left unchanged (decision/ledger.go).
//
// The controller also maintains the warm pools of ComputeOffers (pool.go), and lists and expires the
// disks that providers keep for ended guests (kept.go). It measures the disks of existing guests
// (usage.go), and logs their start and end (guestlog.go).
package hosting
