// Package devpds is an embedded Personal Data Server for `dev` mode and fast tests.
//
// For every call that this project makes, it matches the status codes, error names and quirks of the
// reference PDS (npm @atproto/pds). A comparison test sends the same requests to both. Three
// differences are intentional: events are sent immediately instead of after a poll, exports are always
// consistent, and events omit operations that changed nothing.
//
// Layers, from the bottom:
//
//   - package repository: one account's repository, with immutable snapshots and a single writer.
//   - package firehose: the event log and its waiting subscribers.
//   - store.go: persistence in bbolt or memory, with one transaction per change.
//   - commit.go, publish.go: a change is persisted, then made visible, then published.
//   - xrpc.go and the files named after lexicons: the HTTP handlers.
//
// Frequently read state is kept in memory. The store is read at startup and to replay events for an
// old cursor.
package devpds
