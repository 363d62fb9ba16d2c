package registry

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/runtime/schema"
	genericregistry "k8s.io/apiserver/pkg/registry/generic/registry"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// useWorkspaceKeys makes the store keep its objects at /<resource>/<workspace>/<name>. The
// workspace comes from the request's context. A list request reads the keys with the prefix
// /<resource>/<workspace>/, whose final slash is added by the storage. Workspace names contain no
// slash, so a list never includes another workspace's objects.
func useWorkspaceKeys(s *genericregistry.Store) {
	prefix := "/" + s.DefaultQualifiedResource.Resource
	s.KeyRootFunc = func(ctx context.Context) string { return rootKey(ctx, prefix) }
	s.KeyFunc = func(ctx context.Context, name string) (string, error) {
		return objectKey(ctx, s.DefaultQualifiedResource, prefix, name)
	}
}

// rootKey returns the key prefix of the context's workspace. If the context has no workspace or
// selects all workspaces, it returns the prefix of the whole resource.
func rootKey(ctx context.Context, prefix string) string {
	ws, ok := workspaces.From(ctx)
	if !ok || ws == workspaces.All {
		return prefix
	}
	return prefix + "/" + ws
}

// objectKey returns the key of one object. Names are unique only within a workspace, so it rejects
// a request that does not select exactly one workspace.
func objectKey(ctx context.Context, gr schema.GroupResource, prefix, name string) (string, error) {
	ws, ok := workspaces.From(ctx)
	if !ok || !workspaces.Valid(ws) {
		return "", apierrors.NewBadRequest("a single object of " + gr.String() + " needs one workspace, not " + quoteWorkspace(ws))
	}
	if name == "" {
		return "", apierrors.NewBadRequest("name parameter required")
	}
	if msgs := content.IsPathSegmentName(name); len(msgs) != 0 {
		return "", apierrors.NewBadRequest("name parameter invalid: " + name + ": " + msgs[0])
	}
	return prefix + "/" + ws + "/" + name, nil
}

func quoteWorkspace(ws string) string {
	if ws == "" {
		return "none"
	}
	return "\"" + ws + "\""
}
