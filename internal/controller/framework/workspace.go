package framework

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

const (
	// clusterAnnotation names the workspace on every object.
	clusterAnnotation = "kcp.io/cluster"
	// DefaultWorkspace is the workspace of a server that has only one.
	DefaultWorkspace = "default"
	// allWorkspaces is the wildcard that selects all workspaces.
	allWorkspaces = "*"
)

// WorkspaceOf returns the workspace of an object.
func WorkspaceOf(o metav1.Object) string {
	if ws := o.GetAnnotations()[clusterAnnotation]; ws != "" {
		return ws
	}
	return DefaultWorkspace
}
