package recoveryapi

import (
	"context"
	"fmt"
	"path"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// mayRestore returns an error unless the user could create an Infra that restores backups and uses the
// given Secrets. The server cannot identify the users of a workspace, so kcp's decision about the
// subresource is sufficient there.
func (s *Server) mayRestore(ctx context.Context, secrets ...v1alpha1.SecretReference) error {
	if workspaceOf(ctx) != workspaces.Default {
		return nil
	}
	required := []authorizer.AttributesRecord{
		{Verb: "create", APIGroup: v1alpha1.GroupName, Resource: "infras"},
		{Verb: "create", APIGroup: v1alpha1.GroupName, Resource: "computecontracts", Subresource: "ssh"},
	}
	for _, ref := range secrets {
		if ref.Name != "" {
			required = append(required, authorizer.AttributesRecord{Verb: "get", Resource: "secrets", Namespace: ref.Namespace, Name: ref.Name})
		}
	}
	for _, a := range required {
		a.User, _ = request.UserFrom(ctx)
		a.ResourceRequest = true
		switch decision, _, err := s.Authorizer.Authorize(ctx, a); {
		case decision == authorizer.DecisionAllow:
		case err != nil:
			return apierrors.NewServiceUnavailable("cannot check your permissions: " + err.Error())
		default:
			return apierrors.NewForbidden(schema.GroupResource{Group: a.APIGroup, Resource: path.Join(a.Resource, a.Subresource)},
				path.Join(a.Namespace, a.Name), fmt.Errorf("access to kept disks and backups requires the verb %s on this resource", a.Verb))
		}
	}
	return nil
}
