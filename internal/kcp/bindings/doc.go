// Package bindings tracks which kcp workspaces bind an APIExport. kcp sends no notification when a
// workspace is deleted or unbinds; it only stops listing it. The Watcher therefore lists all
// APIBindings every minute and applies conservative rules:
//
//   - A poll is complete if the endpoint slice reports a valid export and every shard returns its
//     full list. kcp removes a shard from the slice when its last workspace unbinds, so a shard is
//     still polled as long as any workspace was last seen there.
//   - A workspace is gone when it is missing from two complete polls at least GracePeriod apart, and
//     from every poll since the first of them, complete or not.
//   - A workspace that reappears is bound immediately.
//
// The Watcher persists nothing. After it starts, the state of an unlisted workspace is unknown for
// GracePeriod. Results that were already written to objects remain.
package bindings
