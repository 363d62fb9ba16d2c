// Package quota tracks and limits the number and total size of each workspace's objects in etcd.
//
// A Tracker watches the object keys in etcd. A write by this process that the tracker has not observed yet
// is held as a Reservation under the object's key. The reservation counts until the tracker catches up, and
// never in addition to the resulting object. Limits are therefore exact within one process at any
// concurrency. Multiple processes can exceed a limit only through simultaneous writes.
//
// An open repostore intent counts as the object that it may become, and data left by a dropped intent
// counts as bytes. Otherwise a tenant whose PDS accepts puts but never responds could fill etcd with
// unfinished creates.
//
// Writes are checked as follows:
//
//   - A storage.Interface wrapper for each resource (pkg/apiserver) reserves quota for every create,
//     including by server-side apply, and for every update that grows an object. With generateName, it does
//     so once per attempted name. Dry runs reserve nothing.
//   - Deletes, including those that wait for finalizers, and status writes are never rejected; a status
//     write creates no object. An update that terminates something is not rejected either, because the data
//     it adds does not count as growth.
//   - An ingest (internal/storage/repostore) reserves quota for a record that has never had an object. Restoring,
//     publishing and settling need no quota.
package quota
