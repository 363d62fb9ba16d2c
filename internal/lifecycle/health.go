package lifecycle

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file decides whether one contract of a live deployment has reached its spec.

const messageReleasing = "the guest is being released"

func waits(cause, details string) model.Health {
	return model.Reconciling(cause, fault.Explain(cause, details))
}

func fails(cause, details string) model.Health {
	return model.Stalled(cause, fault.Explain(cause, details))
}

// contractHealth returns the health of one contract of a live deployment.
func (o *Observed) contractHealth(r result) model.Health {
	return cmp.Or(o.specHealth(r), o.jobProgress(r))
}

// specHealth ignores whether a job has finished.
func (o *Observed) specHealth(r result) model.Health {
	c := o.Deployment.contract(r.name)
	requested, asAsked := modeLive.want(c) == wantRequested, o.asAsked(modeLive, r)
	phase := r.phase()
	switch {
	case !requested && asAsked:
		return model.Health{}
	case !requested:
		return waits(fault.ReasonInProgress, cmp.Or(r.why(), messageReleasing))
	case o.observer() && asAsked && r.current == nil:
		return model.Health{} // The record shows that the executor has already applied the contract.
	case phase == v1alpha1.ContractPhaseFailed && !o.renewed(r):
		return fails(v1alpha1.ReasonFailed, r.why())
	case r.blocked && o.Gate.final():
		return model.Stalled(o.Gate.Reason, o.Gate.Message)
	case r.blocked:
		return model.Reconciling(o.Gate.Reason, o.Gate.Message)
	case r.withheld && o.Deployment.lacksBackups(r.name):
		return model.Stalled(v1alpha1.ReasonBackupsMissing, messageNoBackups)
	case r.withheld:
		return model.Stalled(v1alpha1.ReasonRecordChanged, o.Deployment.withheldMessage(r.name))
	case phase == v1alpha1.ContractPhaseFailed:
		return waits(fault.ReasonRetrying, r.why())
	case phase == v1alpha1.ContractPhaseReleased && asAsked:
		return model.Health{}
	case phase == v1alpha1.ContractPhaseReleased:
		return fails(fault.ReasonOver, r.why())
	}
	return o.requestHealth(r, phase)
}

// requestHealth returns the health of a requested contract that is neither blocked nor finished.
func (o *Observed) requestHealth(r result, phase v1alpha1.ContractPhase) model.Health {
	switch data := o.dataHealth(r); {
	case data.Type != "":
		return data
	case (r.entry == nil || r.stale) && o.Deployment.unrunnable(r.name) != "":
		return model.Stalled("NotRunnable", o.Deployment.unrunnable(r.name))
	case r.replacementFailure != "":
		return fails(v1alpha1.ReasonReplacementFailed, r.replacementFailure)
	case r.replaced:
		return waits(v1alpha1.ReasonReplacing, strings.TrimPrefix(progressOf(r.replacement), ": "))
	case r.stale && phase != v1alpha1.ContractPhaseReleasing && compute.DeclaresData(r.current):
		return fails(fault.ReasonChanged, "that guest receives only the declared data")
	case r.stale && phase != v1alpha1.ContractPhaseReleasing:
		return fails(fault.ReasonChanged, "that guest has a new disk")
	case phase != v1alpha1.ContractPhaseDeployed || r.current == nil:
		return waits(fault.ReasonInProgress, r.why())
	case (step{Observed: o, name: r.name}).looksForBackup(r):
		return waits(v1alpha1.ReasonRestoring, "the backup that data.from names has not been found yet")
	}
	return o.guestHealth(r)
}

// progressOf describes what a ComputeContract is waiting for, in the form ": reason". It returns ""
// if cc is nil or the reason is unknown.
func progressOf(cc *v1alpha1.ComputeContract) string {
	if cc == nil {
		return ""
	}
	why := cmp.Or(result{current: cc}.waitsFor(), cc.Status.Message)
	if c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionConfigured); c != nil && c.Status == metav1.ConditionFalse {
		why = c.Message
	}
	if c := compute.Health(cc); c != nil && compute.Held(cc) {
		why = cmp.Or(why, c.Message)
	}
	if why == "" {
		return ""
	}
	return ": " + why
}

// guestHealth returns the health of a contract whose ComputeContract is in the phase Held and
// matches the spec.
func (o *Observed) guestHealth(r result) model.Health {
	d, f := o.Deployment, r.judge().Health
	awaitsKeys := compute.AwaitsKeys(r.current, d.contract(r.name).SSHAuthorizedKeys, compute.Approval(&d.Spec.InfraSpec, r.name).SSHKeys)
	switch {
	case f != nil && f.Final && d.isJob() && d.contract(r.name).Replace == v1alpha1.ReplaceOnFailure:
		return model.Reconciling(fault.ReasonRetrying, "the job runs again after this guest has powered off: "+f.Verdict().Message)
	case f != nil && (f.Condition != v1alpha1.ConditionKeysCurrent || !awaitsKeys): // That condition still describes the earlier keys.
		return f.Verdict()
	case r.runsUserData() && d.isJob(), o.userDataDeadline(r).After(o.Now):
		return model.Reconciling(v1alpha1.ReasonUserDataRuns, "the user data is running")
	case awaitsKeys:
		return waits(v1alpha1.ReasonDeliveryPending, "")
	}
	return model.Health{}
}

// runsUserData reports whether a contract's guest is running, and its user data has not finished.
func (r result) runsUserData() bool {
	applying := r.current != nil && r.configured == metav1.ConditionUnknown && r.current.Spec.UserData != ""
	return applying && r.current.Status.HeldAt != nil && r.stopReason() == ""
}

// userDataDeadline returns the time after which user data that still runs counts as a service, unless
// the deployment is a job. It returns the zero time if no user data is running.
func (o *Observed) userDataDeadline(r result) time.Time {
	if !r.runsUserData() {
		return time.Time{}
	}
	start := r.current.Status.HeldAt.Time
	if c := r.condition(v1alpha1.ConditionRestored, metav1.ConditionTrue); c != nil && model.Enabled(r.current.Annotations[v1alpha1.AnnotationCreatedWithData]) && c.LastTransitionTime.After(start) {
		start = c.LastTransitionTime.Time // The user data starts after the restore.
	}
	return start.Add(model.UserDataTimeout)
}

// final reports whether the verdict keeps blocking requests until a person changes a policy.
func (v Verdict) final() bool {
	return !v.Pending && slices.Contains([]string{"ObserveOnly", "NotGranted", "NotWritable", v1alpha1.ReasonWorkspaceGone}, v.Reason)
}
