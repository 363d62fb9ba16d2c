package secrets

import (
	"context"

	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// Reader checks whether a user may read a Secret.
type Reader struct {
	// Authorizer is the authorizer of the cluster that stores the Secrets.
	Authorizer authorizer.Authorizer
	// Elsewhere reports whether a request belongs to a workspace that stores its own Secrets. The
	// server cannot identify the users of such a workspace, so it skips the access check. That is
	// safe, because a Secret reference cannot point outside the workspace.
	Elsewhere func(ctx context.Context) bool
}

// may reports whether the requesting user can read a Secret. If the user cannot, the second result
// is the reason.
func (r Reader) may(ctx context.Context, ref socialweb.SecretReference) (may bool, why string) {
	if r.Elsewhere != nil && r.Elsewhere(ctx) {
		return true, ""
	}
	user, ok := request.UserFrom(ctx)
	if !ok {
		return false, ""
	}
	// An empty namespace means the namespace of the controller that fulfills the contract. The
	// server does not know that namespace, so the user needs access to all namespaces.
	decision, reason, err := r.Authorizer.Authorize(ctx, authorizer.AttributesRecord{
		User: user, Verb: "get", APIVersion: "v1", Resource: "secrets", Namespace: ref.Namespace, Name: ref.Name, ResourceRequest: true,
	})
	switch {
	case decision == authorizer.DecisionAllow:
		return true, ""
	case err != nil:
		return false, " (" + err.Error() + ")"
	case reason != "":
		return false, " (" + reason + ")"
	}
	return false, ""
}

func describeSecret(ref socialweb.SecretReference) string {
	if ref.Namespace == "" {
		return ref.Name + " in the fulfiller's namespace (which requires the verb get on secrets in all namespaces)"
	}
	return ref.Namespace + "/" + ref.Name
}
