// Package workspaces identifies the workspace of a request: a kcp logical cluster, or the single workspace
// of a server without kcp.
package workspaces

import (
	"context"
	"regexp"
)

const (
	// Default is the only workspace of a server that runs without kcp.
	Default = "default"
	// All is the wildcard in kcp's /clusters/* paths. Only the controller and the shards use the
	// wildcard. Reads across all workspaces do not contact any PDS.
	All = "*"
	// Annotation is the annotation that names an object's workspace. kcp's clients expect it on
	// every object. Its value is immutable.
	Annotation = "kcp.io/cluster"
)

var validName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Valid reports whether name is a valid workspace name. Like a kcp logical cluster name, it must be
// a DNS-1123 label. Workspace names are taken from URLs and become part of etcd keys, and no other
// function validates them.
func Valid(name string) bool { return validName.MatchString(name) }

type contextKey struct{}

// With returns a context that directs storage calls to workspace ws.
func With(ctx context.Context, ws string) context.Context {
	return context.WithValue(ctx, contextKey{}, ws)
}

// From returns the workspace of the request. The result ok is false for internal callers that have
// no request, such as the statistics and the consistency checker. Those callers read only etcd.
func From(ctx context.Context) (ws string, ok bool) {
	ws, ok = ctx.Value(contextKey{}).(string)
	return ws, ok
}
