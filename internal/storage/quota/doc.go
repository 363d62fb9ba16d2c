// Package quota tracks and limits the number and total size of each workspace's objects in etcd.
//
// A Tracker watches the object keys in etcd, so it observes each write with a delay. To cover that
// delay, this process holds a Reservation for each of its writes, under the object's key. The
// reservation counts against the quota until the tracker observes the write. A reservation and its
// resulting object never count twice. Limits are therefore exact within one process, even with
// concurrent writes. Multiple processes can exceed a limit only if they write simultaneously. A lock
// for each creation would be exact across processes, but would make tenants wait for each other. One
// watch serves all workspaces, so nothing runs for an idle workspace.
//
// An open repostore intent counts as the object that it may become. If a dropped intent leaves data
// behind, that data counts against the byte quota. Without these rules, a tenant could fill etcd
// with unfinished create requests. The tenant would only need a PDS that accepts putRecord calls
// but never responds.
//
// Writes are checked as follows:
//
//   - Package internal/apiserver wraps the storage.Interface of each resource. The wrapper reserves
//     quota whenever an object is created, including by server-side apply. It also reserves quota
//     whenever an update makes an object larger. If a request uses generateName, the wrapper
//     reserves quota once per attempted name. Dry runs reserve nothing.
//   - A delete request is never rejected, even if the deletion waits for finalizers. A status
//     update is never rejected, and it creates no object. An update that terminates something is
//     not rejected either, because the added data does not count as growth. A full workspace has no
//     other way to free capacity.
//   - When package repostore ingests a record, it reserves quota only if the record has never had
//     an object. It needs no quota to restore an object, publish a status or settle an intent.
package quota
