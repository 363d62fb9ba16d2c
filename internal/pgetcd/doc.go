// Package pgetcd serves etcd's v3 API from PostgreSQL, inside the process: what is written for
// etcd (the stock storage, our own transactions, elections, leases) runs on it as it is.
//
// PostgreSQL holds a log of all versions of all keys since the last compaction, in the order of
// their revisions. Each Server has the state that follows from it in memory, with the history
// of some minutes, and answers from there:
//
//   - A read first asks for what was appended to the log since (follow), one question for all
//     reads that wait, so that it sees every write that was acknowledged anywhere before.
//   - A write runs on the state in memory, by etcd's own code for transactions, and is appended
//     if the log still ends where that state does (commit). Else another server was faster: it
//     runs again, on what is there then, and holds the log's lock meanwhile.
//   - A watch follows the memory, which follows the log by LISTEN.
//
// So revisions have one order, over all servers, and a commit's batch of transactions costs one
// round trip and one flush of PostgreSQL.
//
// With synchronous standbys, the memory contains only replicated rows. A server that reads rows
// which it did not commit itself confirms them with one more commit: see replication.go.
//
// A restored or promoted database may lack what was acknowledged. A server that knows a
// revision which the log no longer has marks the store, and all servers refuse it (ErrLost). For
// those that nobody knows, each start leaps over more revisions than can be missing: a revision
// that a client has seen never comes again with another meaning.
package pgetcd
