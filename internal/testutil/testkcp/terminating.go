package testkcp

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	// terminator is the name of a kcp terminator, which delays the deletion of a workspace like a
	// finalizer. This terminator belongs to the WorkspaceType that has the same name as the
	// APIExport.
	terminator = "root:provider:" + Export
	// otherTerminator is the terminator of a base type that this WorkspaceType extends.
	otherTerminator = "root:other"
	// logicalClusters is the path of the LogicalClusters, relative to a workspace's URL.
	logicalClusters = "apis/core.kcp.io/v1alpha1/logicalclusters"
)

var clustersResource = schema.GroupResource{Group: "core.kcp.io", Resource: "logicalclusters"}

// Delete starts the deletion of a workspace. The workspace waits for its terminators, and still
// binds the export in the meantime.
func (s *Shard) Delete(ws string) {
	s.kcp.mu.Lock()
	defer s.kcp.mu.Unlock()
	s.deleted[ws] = []string{otherTerminator, terminator}
}

// Awaited returns the terminators that a deleted workspace is still waiting for.
func (s *Shard) Awaited(ws string) []string {
	s.kcp.mu.Lock()
	defer s.kcp.mu.Unlock()
	return slices.Clone(s.deleted[ws])
}

// DeletionMessage returns the message of the condition that a terminator has set on a deleted workspace, or "".
func (s *Shard) DeletionMessage(ws string) string {
	s.kcp.mu.Lock()
	defer s.kcp.mu.Unlock()
	for _, c := range s.conditions[ws] {
		if c.Type == "WorkspaceContentDeleted" {
			return c.Message
		}
	}
	return ""
}

// The "terminating" method returns the path of the virtual workspace for the APIExport's
// terminator. That virtual workspace lists the workspaces that are being deleted and are waiting
// for the terminator.
func (s *Shard) terminating() string {
	shard, _, _ := strings.Cut(s.root, "/services/")
	return shard + "/services/terminatingworkspaces/" + terminator
}

// workspaceType serves the WorkspaceType that has the export's name.
func (k *KCP) workspaceType(w http.ResponseWriter) {
	var views []any
	for _, s := range k.shards {
		at := k.server.URL + s.terminating()
		views = append(views,
			map[string]any{"type": "initializing", "url": strings.Replace(at, "terminating", "initializing", 1)},
			map[string]any{"type": "terminating", "url": at})
	}
	write(w, http.StatusOK, map[string]any{"kind": "WorkspaceType", "metadata": map[string]any{"name": Export}, "status": map[string]any{"virtualWorkspaces": views}})
}

// logicalCluster returns the LogicalCluster of a workspace that is being deleted.
func (s *Shard) logicalCluster(ws string) map[string]any {
	return map[string]any{
		"kind": "LogicalCluster",
		"metadata": map[string]any{
			"name": "cluster", "resourceVersion": "7", "deletionTimestamp": time.Unix(0, 0).UTC().Format(time.RFC3339), "annotations": map[string]any{"kcp.io/cluster": ws},
		},
		"status": map[string]any{"terminators": s.deleted[ws], "conditions": s.conditions[ws]},
	}
}

// serveTerminating lists the terminating workspaces. It accepts only a patch that sets conditions
// or removes the APIExport's terminator.
func (s *Shard) serveTerminating(w http.ResponseWriter, r *http.Request, ws, path string) {
	awaited := s.deleted[ws]
	switch {
	case r.Method == http.MethodGet && ws == "*" && path == logicalClusters:
		items := []any{}
		for _, name := range sorted(s.deleted) {
			if slices.Contains(s.deleted[name], terminator) {
				items = append(items, s.logicalCluster(name))
			}
		}
		write(w, http.StatusOK, map[string]any{"kind": "LogicalClusterList", "items": items})
	case r.Method == http.MethodPatch && slices.Contains(awaited, terminator) && path == logicalClusters+"/cluster/status":
		var patch struct {
			Metadata struct{ ResourceVersion string }
			Status   struct {
				Terminators []string
				Conditions  []metav1.Condition
			}
		}
		left := slices.DeleteFunc(slices.Clone(awaited), func(name string) bool { return name == terminator })
		err := json.NewDecoder(r.Body).Decode(&patch)
		if err == nil && patch.Status.Conditions != nil {
			s.conditions[ws] = patch.Status.Conditions
			write(w, http.StatusOK, s.logicalCluster(ws))
			return
		}
		if err != nil || patch.Metadata.ResourceVersion != "7" || !slices.Equal(patch.Status.Terminators, left) {
			Refuse(w, apierrors.NewConflict(clustersResource, "cluster", errors.New("only removing the terminator is supported")))
			return
		}
		s.deleted[ws] = left
		write(w, http.StatusOK, s.logicalCluster(ws))
	default:
		http.NotFound(w, r)
	}
}
