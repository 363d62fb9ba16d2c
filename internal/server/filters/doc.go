// Package filters contains the request filters that select a workspace and control access to it.
// The path /apis/… selects the server's own workspace. The path /clusters/<workspace>/apis/…
// selects any workspace. The second form is open to users who have the verb "access" on that
// workspace, and to kcp shards, which act for their users.
package filters
