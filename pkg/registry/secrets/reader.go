package secrets

import (
	"context"

	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// Reader tells who may read a Secret.
type Reader struct {
	// Authorizer of the cluster that has the Secrets.
	Authorizer authorizer.Authorizer
	// Elsewhere tells that a request is of a workspace that has Secrets of its own, whose
	// users this server doesn't know. A reference never leaves that workspace.
	Elsewhere func(ctx context.Context) bool
}

// may tells whether the author of a request can read a Secret, and why not.
func (r Reader) may(ctx context.Context, ref socialweb.SecretReference) (may bool, why string) {
	if r.Elsewhere != nil && r.Elsewhere(ctx) {
		return true, ""
	}
	user, ok := request.UserFrom(ctx)
	if !ok {
		return false, ""
	}
	// Without a namespace it is the fulfiller's, which may be any.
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

func shown(ref socialweb.SecretReference) string {
	if ref.Namespace == "" {
		return ref.Name + " in the fulfiller's namespace (which requires the verb get on secrets in all namespaces)"
	}
	return ref.Namespace + "/" + ref.Name
}
