// Package pgetcd serves the etcd v3 API from PostgreSQL, in process. Code written for etcd (the upstream
// storage, this project's transactions, elections and leases) runs on it unchanged.
//
// PostgreSQL holds a log of all versions of all keys since the last compaction, ordered by revision. Each
// Server keeps the resulting state and a few minutes of history in memory, and serves requests from there:
//
//   - A read first fetches new log entries (follow), so it sees every write that any server has
//     acknowledged. Waiting reads share one query.
//   - A write runs against the in-memory state using etcd's own transaction code, and is appended if the
//     log has not grown in the meantime (commit). Otherwise it runs again on the new state while holding
//     the log's lock.
//   - A watch follows the in-memory state, which follows the log using LISTEN.
//
// Revisions are therefore totally ordered across servers, and a batch of transactions costs one round trip
// and one PostgreSQL flush.
//
// With synchronous standbys, the memory contains only replicated rows. A server that reads rows which it
// did not commit itself confirms them with one more commit: see replication.go.
//
// A restored or promoted database may lack acknowledged commits. A server that has seen a revision missing
// from the log marks the store, and all servers then reject it (ErrLost). To cover undetected losses, each
// start skips more revisions than can be missing, so a revision that a client has seen is never reused.
package pgetcd
