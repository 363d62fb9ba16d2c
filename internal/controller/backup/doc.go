// Package backup moves the data of ComputeContracts between their guests and their repositories. It
// writes status.data and the conditions BackedUp, BackupsMaintained, Restored and PortsReturned. The deployment controller writes the
// instructions: spec.data, spec.backup and spec.dataRole.
//
// Each reconcile reads the contract from the server, chooses one task without I/O (decide.go), and
// runs that task to its end:
//
//   - restore.go chooses the data for a new guest, restores it, and claims the repository.
//   - backup.go takes scheduled and requested backups, and maintenance.go checks and prunes.
//   - fence.go takes the final backup of a move, release.go that of a release, and discard.go that of a rollback or abort.
//   - stop.go takes the backup before a stop.
//
// The repository is the authority. A guest owns the repository if the snapshot with the highest
// generation has the guest's authorized key. Every task reads the snapshots first, so a crash between
// a snapshot and the status write loses nothing, and neither does a restored store.
//
// A task that adds a snapshot or lifts a fence holds the repository's lock in this process
// (running.go). Before a claim, the task reads its instruction again under that lock. The deployment
// controller makes one guest inactive before it activates another, so claims happen in that order.
package backup
