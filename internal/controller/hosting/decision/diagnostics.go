package decision

import (
	"errors"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// explain returns the message for a diagnostic code, with the progress of a pending call.
func explain(code string, failed error) string {
	if pending, ok := errors.AsType[*provider.PendingError](failed); ok && pending.Code == code {
		return remedies[code] + " (" + pending.Progress + ")"
	}
	return remedies[code]
}

// diagnose sets the conditions Booted and Isolated. Each is present only while it is False.
func (out *Decision) diagnose(o *Observed) {
	set := func(kind string, problem *provider.Warning) {
		if problem == nil {
			meta.RemoveStatusCondition(&out.Status.Conditions, kind)
			return
		}
		meta.SetStatusCondition(&out.Status.Conditions, metav1.Condition{
			Type: kind, Status: metav1.ConditionFalse, Reason: problem.Reason, Message: problem.Message,
			ObservedGeneration: o.Deployment.Generation, LastTransitionTime: metav1.NewTime(o.Now).Rfc3339Copy(),
		})
	}
	var boot *provider.Warning
	for i := range o.Seen.Guests {
		if g := &o.Seen.Guests[i]; g.BootProblem != "" && boot == nil {
			boot = &provider.Warning{Reason: "NotResponding", Message: "guest " + g.Name + " is still starting, and " + g.BootProblem}
		}
	}
	set(v1alpha1.ConditionBooted, boot)
	set(v1alpha1.ConditionIsolated, o.Seen.Warning)
}
