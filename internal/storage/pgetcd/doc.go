// Package pgetcd implements the etcd v3 API on top of PostgreSQL, inside the API server's process.
// Code that was written for etcd runs on it unchanged. That includes the upstream storage and this
// project's transactions, elections and leases.
//
// PostgreSQL holds a log that is ordered by revision. The log contains every version of every key
// since the last compaction. Each Server keeps the resulting state and a few minutes of history in
// memory. It serves requests from that memory:
//
//   - A read request first fetches new log entries (see follow). It therefore sees every write that
//     any server has acknowledged. Concurrent read requests share one query.
//   - A write request runs etcd's own transaction code on the in-memory state. The result is
//     appended to the log if the log has not grown in the meantime (see commit). Otherwise the
//     server locks the log, and runs the request again on the new state.
//   - A watch follows the in-memory state. The server uses LISTEN to learn about new log entries.
//
// Revisions are therefore totally ordered across servers. A batch of transactions costs one round
// trip and one PostgreSQL flush.
//
// If the database has synchronous standbys, a server keeps only replicated rows in memory. When a
// server reads another server's rows, it makes one more commit to confirm that they are replicated.
// See replication.go.
//
// A restored or promoted database may lack acknowledged commits. A server detects this loss if it
// has seen a revision that is now missing from the log. It then marks the store, and all servers
// reject the store with ErrLost. A loss can also go undetected, so each server skips more revisions
// at startup than can be missing. A revision is therefore never reused after a client has seen it.
package pgetcd
