package lifecycle

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// messageGone is the message for objects whose workspace is gone. For a deployment, the message is
// published in the record.
const messageGone = "the workspace was deleted or no longer binds the APIExport"

// Workspace is the state of a deployment's workspace.
type Workspace int

const (
	// WorkspaceStatic means that the workspace is not managed by kcp, or is not monitored.
	WorkspaceStatic Workspace = iota
	// WorkspaceUnknown means that the state is not known yet. The object's existing WorkspaceBound
	// condition is used instead.
	WorkspaceUnknown
	// WorkspaceBound means that the workspace binds the APIExport.
	WorkspaceBound
	// WorkspaceGone means that the workspace was deleted or no longer binds the APIExport.
	WorkspaceGone
)

// workspaceGone reports whether the deployment's workspace is gone.
func (d *Deployment) workspaceGone(w Workspace) bool {
	return w == WorkspaceGone || w == WorkspaceUnknown && meta.IsStatusConditionFalse(d.Status.Conditions, v1alpha1.ConditionWorkspaceBound)
}

// workspaceCondition updates the WorkspaceBound condition. An object does not get the condition
// until its workspace is found to be gone. If a workspace stays bound, its objects therefore need
// no extra write.
func workspaceCondition(is Workspace, conditions *[]metav1.Condition, gone string, set func(kind string, is bool, reason, message string)) {
	const kind = v1alpha1.ConditionWorkspaceBound
	switch is {
	case WorkspaceGone:
		set(kind, false, v1alpha1.ReasonWorkspaceGone, messageGone+": "+gone)
	case WorkspaceBound:
		if meta.FindStatusCondition(*conditions, kind) != nil {
			set(kind, true, v1alpha1.ReasonWorkspaceBound, "")
		}
	case WorkspaceStatic:
		meta.RemoveStatusCondition(conditions, kind)
	case WorkspaceUnknown:
	}
}

// ContractConditions returns a ComputeContract's conditions with WorkspaceBound updated, and whether
// they changed.
func ContractConditions(cc *v1alpha1.ComputeContract, is Workspace, now time.Time) (out []metav1.Condition, changed bool) {
	out = slices.Clone(cc.Status.Conditions)
	workspaceCondition(is, &out, "the ComputeContract is kept until the workspace is released", func(kind string, is bool, reason, message string) {
		changed = meta.SetStatusCondition(&out, condition(kind, is, reason, message, 0, now))
	})
	return out, changed || len(out) != len(cc.Status.Conditions)
}
