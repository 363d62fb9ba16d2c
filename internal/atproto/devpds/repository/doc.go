// Package repository holds one account's repository in memory
// (https://atproto.com/specs/repository). The records are stored in a Merkle search tree, and each
// commit signs the tree's root.
//
// Readers use an immutable [Snapshot]. There is only one writer at a time. It prepares the next
// snapshot with [Repository.Commit] and persists the [Change]. It then calls [Repository.Accept] to
// make that snapshot current. Package devpds handles authorization and responses.
package repository
