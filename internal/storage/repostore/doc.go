// Package repostore implements the Kubernetes storage.Interface on top of atproto repositories.
//
// For each object, etcd stores a view. A view contains the whole object, and a stamp with the CID
// and rev of the object's record. A rev is a repository revision, and increases with each commit.
// Reads and watches are served from the views. Updating a view to match its record is called an
// ingest.
//
// A PATCH takes these steps (update.go, publicwrite.go):
//
//  1. GuaranteedUpdate reads the view and passes it to the caller's update function.
//  2. A private write, such as a change to labels, checks that the record still matches the view,
//     and ends here with one etcd transaction. A public write changes the record's declaration, and
//     continues with step 3.
//  3. The write waits for its turn. TakeIntent then locks the record with an etcd key, called an
//     intent. The intent contains everything that is needed to finish the write. If the replica
//     that owns the intent crashes, any other replica can finish the write.
//  4. The method put calls putRecord on the PDS. That call fails unless the record still matches
//     the view.
//  5. writeView writes the view and deletes the intent in one transaction. The watch cache sees an
//     ordinary etcd change and notifies watchers.
//  6. The event for the commit arrives. The view is already up to date.
//
// If the record has moved in step 2 or 4, it is ingested and the write restarts at step 1.
//
// Suggested reading order:
//
//   - objectdb: the data in etcd, and the transactions that write it
//   - mapping: conversion between objects and records
//   - hub.go, store.go, decorator.go: per-process state, per-kind storage, and its wrappers
//   - update.go, create.go, delete.go, publicwrite.go, conflict.go, recordcheck.go: the write path
//   - writeorder.go, writequeue, writebudget.go: the order and priority of concurrent writes
//   - backlog: pending work for a repository
//   - mounts.go, mount.go, mountloop.go, unmounted.go: mounted repositories, and those that cannot be mounted yet
//   - ingest.go, settle.go, newobject.go, rebuild.go: updating a view from its record
//   - read.go, barrier.go, onename.go, lostviews.go, resync.go, inventory.go: the read path, and ingest progress
//   - collection.go, names.go, quota.go, allowance.go, members.go: which records appear as objects, and under which names
//   - publisher.go, finalstatus.go: writing the observed status to the record
//   - executor.go, hold.go: second installations, and changes to records that must not end guests
//   - errors.go, etcdoutage.go, pdsoutage.go: sentinel errors, their mapping to API errors, and outages
//
// The code refers to these invariants where it enforces them:
//
//   - I1: A public write changes the view only after its putRecord call has passed the
//     compare-and-swap.
//   - I2: Every transaction on a view checks the record's intent key. While an intent is open, the
//     view may be changed only by settling that intent. There is one exception: once the intent's
//     owner can no longer acknowledge its write, a private write may change the view.
//   - I3: A writer uses its intent's nonce to recognize that the write succeeded. It never uses a
//     CID, because the same CID returns when the content is reverted.
//   - I4: Code that settles an intent reads the intent first and the record second.
//   - I5: An ingest must not create an object if a view of the record was deleted after the ingest
//     read the record. Each repository has an etcd key, called the fence, that enforces this.
//   - I6: A view's rev never decreases.
//   - I7: A consistent read either fails, or reflects every commit that was made before the read
//     began.
//   - I8: The result of an update, including a refusal, reflects every commit that was made before
//     the update began. Either a swap or a check of the record proves that. There are two
//     exceptions: an update that is marked with TrustView, and one that warns of an outage.
//
// TestSchedules interleaves two replicas, clients, an external editor and crashes in a seeded
// order. It then checks that the histories of etcd and the repository satisfy these invariants.
package repostore
