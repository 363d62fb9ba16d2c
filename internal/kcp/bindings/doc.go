// Package bindings tracks which kcp workspaces bind an APIExport. kcp sends no notification when a
// workspace is deleted or unbinds; the workspace only disappears from the list of APIBindings. The
// Watcher therefore polls that list every minute and applies conservative rules:
//
//   - A poll is complete if the endpoint slice reports a valid export and every shard returns its
//     full list. kcp removes a shard from the slice when the shard's last workspace unbinds. The
//     Watcher therefore keeps polling each shard on which a bound workspace was last seen.
//   - A workspace is gone when it is missing from two complete polls at least GracePeriod apart. It
//     must also be missing from every poll in between, including incomplete polls.
//   - A workspace that reappears counts as bound immediately.
//
// The Watcher persists nothing. After the Watcher starts, the state of an unlisted workspace is
// unknown for GracePeriod. Results that were already written to objects remain.
//
// The objects of a workspace that is gone are kept, because its guests are still rented. Package release removes them.
package bindings
