// Package repostore implements the Kubernetes storage.Interface on top of atproto repositories.
//
// For each object, etcd stores a view: the whole object, stamped with the CID and rev of the record that it
// reflects. A rev is a repository revision, and increases with each commit. Reads and watches are served
// from the views. Ingest updates the views to match the records.
//
// A PATCH takes these steps (update.go, publicwrite.go):
//
//  1. GuaranteedUpdate reads the view and calls the caller's update function on it.
//  2. A private write, such as a change to labels or status, ends here with one etcd transaction. A public
//     write, which changes the record's declaration, continues.
//  3. The write waits for its turn, and TakeIntent locks the record with an etcd key. The key contains
//     everything needed to finish the write, so any replica can finish it if its owner crashes.
//  4. put sends putRecord, which fails unless the record still matches the view.
//  5. writeView writes the view and deletes the intent in one transaction. The watch cache sees an ordinary
//     etcd change and notifies watchers.
//  6. The event for the commit arrives and finds the view up to date.
//
// If step 4 conflicts, the record is ingested and the write restarts at step 1.
//
// Suggested reading order:
//
//   - objectdb: the data in etcd, and the transactions that write it
//   - mapping: conversion between objects and records
//   - hub.go, store.go, decorator.go: per-process state, per-kind storage, and its wrappers
//   - update.go, create.go, delete.go, publicwrite.go, conflict.go: the write path
//   - writeorder.go, writequeue, writebudget.go: the order and priority of concurrent writes
//   - backlog: pending work for a repository
//   - mounts.go, mount.go, mountloop.go, unmounted.go: mounted repositories, and those that cannot be mounted yet
//   - ingest.go, settle.go, newobject.go, rebuild.go: updating a view from its record
//   - read.go, barrier.go, resync.go: the read path, and ingest progress
//   - collection.go, quota.go, members.go: which records appear as objects
//   - publisher.go, finalstatus.go: writing the observed status to the record
//   - executor.go, hold.go: second installations, and changes to records that must not end guests
//   - errors.go, etcdoutage.go: sentinel errors and their mapping to API errors
//
// The code refers to these invariants where it enforces them:
//
//   - I1: A public write changes the view only after its put passes the compare-and-swap.
//   - I2: Every transaction on a view compares the record's intent key. While an intent is open, only its
//     settlement may change the view. A private write may also do so once the owner can no longer
//     acknowledge its write.
//   - I3: A writer recognizes its success by the nonce of its intent, never by a CID, because a CID recurs
//     when content is reverted.
//   - I4: Settlement reads the intent first and the record second.
//   - I5: An ingest creates an object only if no view of the record was deleted since the ingest read the
//     record. The fence, a per-repository key, enforces this.
//   - I6: A view's rev never decreases.
//   - I7: A consistent read either fails or returns data at least as new as the repository was when the
//     read began.
//
// TestSchedules interleaves two replicas, clients, an external editor and crashes in a seeded order, and
// checks the histories of etcd and the repository against these invariants.
package repostore
