package filters

import (
	"slices"

	"k8s.io/apiserver/pkg/authorization/authorizer"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

const group = socialweb.GroupName

var (
	controllersOnly = []string{"market", "evidence"}
	readVerbs       = []string{"get", "list", "watch"}
	writeVerbs      = []string{"create", "update", "patch", "delete", "deletecollection"}
)

// fromKCP tells whether a request is one that kcp sends for a workspace.
func fromKCP(attrs authorizer.Attributes, ws string) bool {
	verb := attrs.GetVerb()
	if !attrs.IsResourceRequest() {
		// The verb of a path is the method, in lower case.
		return (verb == "get" || verb == "head") && servedInWorkspace(attrs.GetPath())
	}
	// What controllers alone call comes by no workspace's own road.
	if slices.Contains(controllersOnly, attrs.GetSubresource()) {
		return false
	}
	return attrs.GetAPIGroup() == group &&
		(slices.Contains(readVerbs, verb) || ws != workspaces.All && slices.Contains(writeVerbs, verb))
}
