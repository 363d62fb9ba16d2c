// Package repostore is a storage.Interface of Kubernetes whose content is an
// atproto repository.
//
// Of each object etcd has the view: the whole object, stamped with the CID and the rev of the
// record that it shows (a rev is the revision of a repository; it rises). A client's reads and
// watches are of the views. Ingest brings them up to the records.
//
// The life of one PATCH (update.go, public.go):
//
//  1. GuaranteedUpdate reads the view and calls the client's function on it.
//  2. Labels, status and the like are in no record: a private write ends here, with one
//     transaction in etcd. A change of what the record declares is a public write.
//  3. TakeIntent locks the record, by a key in etcd that holds all that is needed to finish
//     the write, so that anybody can if its owner dies.
//  4. put sends putRecord, which fails if the record isn't the one that the view shows.
//  5. writeView writes the view and ends the intent, in one transaction. The watch cache
//     sees it as any object of etcd, and tells the watchers.
//  6. The event of the own commit comes back, and finds the view up to date.
//
// If step 4 loses, the record is ingested, and the write begins again with step 1.
//
// The package in the order of reading:
//
//   - objectdb: what lies in etcd, and the transactions that write it
//   - mapping: records from objects, and objects from records
//   - hub.go, store.go, decorator.go: one process, one kind, and what lies over them
//   - update.go, create.go, delete.go, public.go, outrun.go: the write path
//   - backlog: what is still to be done for a repository
//   - mounts.go, mount.go, mountloop.go: repositories at work
//   - ingest.go, settle.go, appear.go, rebuild.go: bringing a view up to its record
//   - read.go, barrier.go, resync.go: the read path, and how far a repository is ingested
//   - collection.go, room.go, members.go: which records appear
//   - publisher.go: observed status on its way to the record
//   - executor.go, hold.go: second installations, and repositories that were rolled back
//   - errors.go: the sentinels, and the one map from them to API errors
//
// Invariants, each stated again where it is kept:
//
//	I1  A public write changes the view only after its put won its swap.
//	I2  Every transaction on a view compares the record's intent key: while an
//	    intent is open only its settlement touches the view, or a private write,
//	    once the owner can't acknowledge its write any more.
//	I3  A writer knows its success by the nonce of its intent, never by a CID: the same CID comes
//	    again when content changes back.
//	I4  An intent is settled by whoever reads the intent first and the record
//	    after.
//	I5  An ingest makes an object only if no view of its record was deleted since it
//	    read the record (by the fence, a key of the repository).
//	I6  A view's rev never goes back.
//	I7  A consistent read returns nothing older than the repository was when the
//	    read began, or fails.
//
// TestSchedules runs two replicas, clients, an editor and crashes in the order that a
// seed chooses, and holds the histories of etcd and of the repository against these.
package repostore
