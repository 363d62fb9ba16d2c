// Package repository is one account's repository, in memory: records in a Merkle search tree,
// under signed commits (https://atproto.com/specs/repository).
//
// Readers use an immutable [Snapshot]. One writer at a time prepares the next snapshot with
// [Repository.Commit], persists the [Change], and calls [Repository.Accept] to make it current.
// Package devpds handles authorization and responses.
package repository
