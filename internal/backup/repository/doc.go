// Package repository reads and writes backup repositories in restic's format, version 2. Restic can check, restore, extend
// and prune them. See https://restic.readthedocs.io/en/stable/100_references.html#design.
//
// # Crashes
//
// A backup writes packs, then their index, then its snapshot. Pruning removes snapshots, writes the new packs and the new
// index, removes the old index, and only then removes packs. A crash therefore leaves only unused or duplicate data.
//
// # Locks
//
// A backup holds a shared lock, and pruning holds an exclusive lock. A reader holds no lock: if a pack disappears, the reader
// loads the index again. A lock expires 30 minutes after its last refresh, measured by the storage's clock.
//
// Safety does not depend on that period. A process that overrides a lock removes the lock's file, and the owner checks that
// the file still exists before each index write and each removal, and after it has written a snapshot.
//
// A backup overrides the exclusive lock of this package at once, so a crash during pruning never delays a move. If the
// owner still runs, it finishes only the removals in progress, which are all of one kind:
//
//   - A snapshot has expired anyway.
//   - The removal of an index file is harmless, because the backup first writes its own copy of the index.
//   - A pack is removed only after the old index, so the backup cannot refer to the pack.
//
// Restic makes no such checks, so its exclusive lock blocks backups until it expires.
//
// # Concurrency
//
// A bucket can be far away, so an operation sends its independent requests together, within one memory budget for the process.
// The steps above keep their order: each one starts after all requests of the previous one have succeeded. A Cache keeps
// contents, but every list comes from the storage.
//
// # Secrets
//
// Each version of a contract's Secret is one encrypted file in the directory "secrets", which restic ignores. The index
// does not list it, because restic would prune it, and because deduplication would let a guest test its guesses. A
// snapshot's tag names the file.
//
// # Damage
//
// If a pack fails verification, an empty file in the directory "damaged" marks it. Restic ignores that directory. Backups do
// not deduplicate against marked or missing packs. Pruning copies the intact blobs of a marked pack, and of a pack whose index
// was lost, and then removes the pack.
//
// A pack that the storage refuses to return is not damaged. An empty file in the directory "refused" only makes each check
// read it again.
package repository
