// Package workspaces identifies the workspace of a request: a kcp logical cluster, or the single workspace
// of a server without kcp.
package workspaces

import (
	"context"
	"regexp"
)

const (
	// Default is the one workspace of a plain server.
	Default = "default"
	// All is the wildcard of kcp's /clusters/* paths. Its reads don't ask the
	// repositories: it is for the controller and the shard alone.
	All = "*"
	// Annotation names the workspace on every object, as kcp's clients
	// expect it. It is immutable.
	Annotation = "kcp.io/cluster"
)

var validName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Valid tells whether name can be a workspace (a kcp logical cluster
// name: a DNS-1123 label). It is the only gate between a URL and an etcd key.
func Valid(name string) bool { return validName.MatchString(name) }

type contextKey struct{}

// With returns a context whose storage calls are of workspace ws.
func With(ctx context.Context, ws string) context.Context {
	return context.WithValue(ctx, contextKey{}, ws)
}

// From is the workspace of the request. ok is false where there is no
// request: internal callers (statistics, the consistency checker), which read
// etcd alone.
func From(ctx context.Context) (ws string, ok bool) {
	ws, ok = ctx.Value(contextKey{}).(string)
	return ws, ok
}
