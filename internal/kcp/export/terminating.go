package export

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ClusterAnnotation is the annotation in which kcp records each object's workspace.
const ClusterAnnotation = "kcp.io/cluster"

// workspaceType contains the fields of a WorkspaceType that this package uses.
type workspaceType struct {
	Status struct {
		// VirtualWorkspaces lists the virtual workspaces of each shard. A virtual workspace of type
		// "terminating" serves the workspaces that are being deleted. The URL of that virtual
		// workspace ends with the name of the WorkspaceType's terminator.
		VirtualWorkspaces []struct{ URL, Type string }
	}
}

// logicalCluster is the object that represents a workspace on its shard.
type logicalCluster struct {
	metav1.ObjectMeta `json:"metadata"`

	Status struct {
		Terminators []string           `json:"terminators"`
		Conditions  []clusterCondition `json:"conditions"`
	} `json:"status"`
}

// clusterCondition is a condition in kcp's format.
type clusterCondition struct {
	Type               string                 `json:"type"`
	Status             metav1.ConditionStatus `json:"status"`
	Severity           string                 `json:"severity,omitempty"`
	Reason             string                 `json:"reason,omitempty"`
	Message            string                 `json:"message,omitempty"`
	LastTransitionTime metav1.Time            `json:"lastTransitionTime"`
}

// conditionContentDeleted is the only condition that kcp copies from a terminating LogicalCluster to its Workspace.
const conditionContentDeleted = "WorkspaceContentDeleted"

// These are the reasons that ReportBlocked gives that condition.
const reasonBlocked, reasonReleasing = "GuestsNotReleased", "ReleasingGuests"

// Terminating is a workspace that is being deleted, but is still waiting for its WorkspaceType's
// terminator. A terminator blocks deletion like a finalizer.
type Terminating struct {
	// Workspace is the name of the workspace's logical cluster.
	Workspace string

	object           logicalCluster
	view, terminator string
}

// Terminating lists the workspaces that are being deleted. It considers only workspaces whose
// WorkspaceType has the same name as the export. The list is empty if that type does not exist. If
// there is an error, the list may be incomplete.
func (c *Client) Terminating(ctx context.Context) ([]Terminating, error) {
	var of workspaceType
	if err := get(ctx, c.provider, c.host+"/apis/tenancy.kcp.io/v1alpha1/workspacetypes/"+c.export, &of); err != nil {
		if apierrors.IsNotFound(err) {
			return nil, nil
		}
		return nil, fmt.Errorf("WorkspaceType %s: %w", c.export, err)
	}
	var out []Terminating
	var errs []error
	for _, v := range of.Status.VirtualWorkspaces {
		if v.Type != "terminating" {
			continue
		}
		var all struct {
			Kind  string           `json:"kind"`
			Items []logicalCluster `json:"items"`
		}
		err := c.Get(ctx, logicalClusters(v.URL, AllWorkspaces), &all)
		if err == nil && all.Kind != "LogicalClusterList" {
			err = fmt.Errorf("kcp returned unexpected kind %q", all.Kind)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("workspaces that are being deleted, at %s: %w", v.URL, err))
			continue
		}
		terminator := v.URL[strings.LastIndexByte(v.URL, '/')+1:]
		for i := range all.Items {
			if o := all.Items[i]; o.DeletionTimestamp != nil && slices.Contains(o.Status.Terminators, terminator) {
				out = append(out, Terminating{Workspace: o.Annotations[ClusterAnnotation], object: o, view: v.URL, terminator: terminator})
			}
		}
	}
	return out, errors.Join(errs...)
}

// Terminated removes the terminator of the export's WorkspaceType from a workspace, so that kcp can
// continue the deletion.
func (c *Client) Terminated(ctx context.Context, t *Terminating) error {
	left := slices.DeleteFunc(slices.Clone(t.object.Status.Terminators), func(name string) bool { return name == t.terminator })
	if err := c.patchStatus(ctx, t, map[string]any{"terminators": left}); err != nil {
		return fmt.Errorf("removing the terminator from workspace %s: %w", t.Workspace, err)
	}
	return nil
}

// ReportBlocked shows in a workspace's status why its deletion cannot finish. An empty cause withdraws
// an earlier one. It writes only on a change.
func (c *Client) ReportBlocked(ctx context.Context, t *Terminating, cause string) error {
	next := clusterCondition{
		Type: conditionContentDeleted, Status: metav1.ConditionFalse, Severity: "Warning", Reason: reasonBlocked, Message: cause, LastTransitionTime: metav1.Now(),
	}
	if cause == "" { // kcp would keep the copy of a removed condition.
		next.Severity, next.Reason, next.Message = "Info", reasonReleasing, "the workspace's guests are being released"
	}
	conditions := slices.Clone(t.object.Status.Conditions)
	switch i := slices.IndexFunc(conditions, func(c clusterCondition) bool { return c.Type == conditionContentDeleted }); {
	case i < 0 && cause == "":
		return nil
	case i < 0:
		conditions = append(conditions, next)
	case conditions[i].Message == next.Message, cause == "" && conditions[i].Reason != reasonBlocked:
		return nil
	default:
		conditions[i] = next
	}
	if err := c.patchStatus(ctx, t, map[string]any{"conditions": conditions}); err != nil {
		return fmt.Errorf("reporting why the deletion of workspace %s waits: %w", t.Workspace, err)
	}
	return nil
}

// patchStatus changes the status of a workspace's LogicalCluster, unless it has changed since it was listed.
func (c *Client) patchStatus(ctx context.Context, t *Terminating, status map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": t.object.ResourceVersion}, "status": status})
	if err != nil {
		return fmt.Errorf("patch: %w", err)
	}
	return call(ctx, c.views, http.MethodPatch, logicalClusters(t.view, t.Workspace)+"/"+t.object.Name+"/status", patch, &logicalCluster{})
}

func logicalClusters(view, workspace string) string {
	return strings.TrimRight(view, "/") + "/clusters/" + workspace + "/apis/core.kcp.io/v1alpha1/logicalclusters"
}
