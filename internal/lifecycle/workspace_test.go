package lifecycle

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// describeWorkspaceBound returns the status and reason of the WorkspaceBound condition, or "" if it is
// absent.
func describeWorkspaceBound(conditions []metav1.Condition) string {
	if c := meta.FindStatusCondition(conditions, v1alpha1.ConditionWorkspaceBound); c != nil {
		return string(c.Status) + " " + c.Reason
	}
	return ""
}

// contractWorkspaceCondition updates the conditions of a ComputeContract. It returns the
// WorkspaceBound condition as a string, and reports whether the update requires a write. If the
// update drops another condition or is not idempotent, the string ends with an error message.
func contractWorkspaceCondition(before []metav1.Condition, sees Workspace) (condition string, written bool) {
	cc := contract("7:Held")
	cc.Status.Conditions = append(slices.Clone(before), metav1.Condition{Type: "Other", Status: metav1.ConditionTrue, Reason: "Other"})
	got, written := ContractConditions(cc, sees, now)
	condition = describeWorkspaceBound(got)
	if !meta.IsStatusConditionTrue(got, "Other") {
		condition += ", dropped another condition"
	}
	cc.Status.Conditions = got
	if _, again := ContractConditions(cc, sees, now.Add(time.Hour)); again {
		condition += ", written twice"
	}
	return condition, written
}

// When a workspace is gone, the WorkspaceBound condition is written once, and requests for guests
// are blocked. They stay blocked if the workspace's state later becomes unknown. They are allowed
// when the workspace is bound again.
func TestWorkspaceBoundCondition(t *testing.T) {
	for _, c := range []struct {
		name   string
		before metav1.ConditionStatus
		sees   Workspace
		want   string
		runs   bool
	}{
		{"no kcp", "", WorkspaceStatic, "", true},
		{"not known yet", "", WorkspaceUnknown, "", true},
		{"bound", "", WorkspaceBound, "", true},
		{"unbound", "", WorkspaceGone, "False WorkspaceGone", false},
		{"gone, and not known", metav1.ConditionFalse, WorkspaceUnknown, "False WorkspaceGone", false},
		{"still gone", metav1.ConditionFalse, WorkspaceGone, "False WorkspaceGone", false},
		{"comes back", metav1.ConditionFalse, WorkspaceBound, "True Bound", true},
		{"is back, and not known", metav1.ConditionTrue, WorkspaceUnknown, "True Bound", true},
		{"unbound again", metav1.ConditionTrue, WorkspaceGone, "False WorkspaceGone", false},
		{"kcp is no longer configured", metav1.ConditionFalse, WorkspaceStatic, "", true},
	} {
		d := infra(requested)
		if c.before != "" {
			reason := map[metav1.ConditionStatus]string{metav1.ConditionTrue: v1alpha1.ReasonWorkspaceBound, metav1.ConditionFalse: v1alpha1.ReasonWorkspaceGone}[c.before]
			message := map[metav1.ConditionStatus]string{metav1.ConditionFalse: messageGone + ": the ComputeContract is kept until the workspace is released"}[c.before]
			d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionWorkspaceBound, Status: c.before, Reason: reason, Message: message}}
		}
		was := describeWorkspaceBound(d.Status.Conditions)
		if condition, written := contractWorkspaceCondition(d.Status.Conditions, c.sees); condition != c.want || written != (condition != was) {
			t.Errorf("%s: ComputeContract condition = %q (written = %t), want %q", c.name, condition, written, c.want)
		}
		gate := Gate(d, c.sees, nil, nil)
		if gate.Allowed != c.runs {
			t.Errorf("%s: gate = %+v, want Allowed = %t", c.name, gate, c.runs)
		}
		got := Decide(&Observed{Deployment: d, Now: now, Gate: gate, Workspace: c.sees, Found: map[string]*v1alpha1.ComputeContract{"front": nil}})
		if condition := describeWorkspaceBound(got.Status.Conditions); condition != c.want {
			t.Errorf("%s: condition = %q, want %q", c.name, condition, c.want)
		}
		executing := meta.FindStatusCondition(got.Status.Conditions, v1alpha1.ConditionExecuting)
		if blocked := executing != nil && executing.Reason == v1alpha1.ReasonWorkspaceGone; blocked == c.runs {
			t.Errorf("%s: Executing = %+v, want WorkspaceGone only if the gate is closed", c.name, executing)
		}
		if requests := len(got.Status.Requests) > 0; requests != c.runs {
			t.Errorf("%s: requested = %t, want %t", c.name, requests, c.runs)
		}
	}
}

// If a workspace is gone, its guests keep running, and an EphemeralInfra still ends at its
// deadline.
func TestGuestsKeepRunningInAGoneWorkspace(t *testing.T) {
	d := infra(requested).withEntry("infra-web-front/7").withPhase("Deployed")
	o := &Observed{Deployment: d, Now: now, Workspace: WorkspaceGone, Found: map[string]*v1alpha1.ComputeContract{"front": contract("7:Held")}}
	o.Gate = Gate(d, o.Workspace, nil, nil)
	expect(t, "held", summarize(Decide(o)), "Deployed; Deployed; infra-web-front/7")
	d.Kind, d.Status.ExpiresAt = KindEphemeralInfra, at(0)
	expect(t, "its deadline", summarize(Decide(o)), "Ending; Deployed; infra-web-front/7; Release")
}
