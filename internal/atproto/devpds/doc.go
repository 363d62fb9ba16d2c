// Package devpds is an embedded Personal Data Server for `dev` mode and fast tests. Because of it,
// `make run` needs no runtime other than Go, and starts in seconds.
//
// For every call that this project makes, the server matches the reference PDS (npm @atproto/pds)
// in status codes, error names and quirks. A comparison test sends the same requests to both
// servers. Three differences are intentional:
//
//   - Events are sent immediately instead of after a poll.
//   - Exports are always consistent.
//   - Events omit operations that changed nothing.
//
// Layers, from the bottom:
//
//   - package repository: one account's repository, with immutable snapshots and a single writer.
//   - package firehose: the event log and its waiting subscribers.
//   - store.go: persistence in bbolt or memory, with one transaction per change.
//   - commit.go, publish.go: a change is persisted, then made visible, then published.
//   - xrpc.go and the files named after lexicons: the HTTP handlers.
//
// Frequently used state is kept in memory. The server reads the store at startup, and when it
// replays events for an old cursor.
package devpds
