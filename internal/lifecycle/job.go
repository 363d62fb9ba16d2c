package lifecycle

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file decides when a job has finished, what its outcome is, and how long it is kept.

// failedJobRetention is how long a job whose guest has failed is kept, unless it sets ttlSecondsAfterFinished.
const failedJobRetention = 24 * time.Hour

// endsWhenComplete reports whether a deployment ends as soon as its guests have finished.
func (d *Deployment) endsWhenComplete() bool {
	return d.Kind == KindEphemeralInfra && d.Spec.EndWhen != v1alpha1.EndDeadline
}

// isJob reports whether a deployment is meant to finish before its deadline.
func (d *Deployment) isJob() bool {
	return d.endsWhenComplete() && !model.Enabled(d.Annotations[model.AnnotationSandbox])
}

// hasWork reports whether a contract in the given state has user data.
func (d *Deployment) hasWork(state v1alpha1.ContractState) bool {
	return slices.ContainsFunc(d.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.State == state && c.UserData != "" })
}

// neverRequested reports whether a job has user data, but all of its contracts are staged.
func (d *Deployment) neverRequested() bool {
	asked := slices.ContainsFunc(d.Spec.Contracts, func(c v1alpha1.Contract) bool { return modeLive.want(&c) != wantStaged })
	return d.isJob() && !asked && d.hasWork(v1alpha1.ContractStaged)
}

// jobProgress returns the health of a contract for which a job with user data waits. It returns the
// zero value for every other contract.
func (o *Observed) jobProgress(r result) model.Health {
	switch d := o.Deployment; {
	case d.neverRequested():
		return fails(fault.ReasonNotRequested, "")
	case d.isJob() && d.hasWork(v1alpha1.ContractRequested) && modeLive.want(d.contract(r.name)) == wantRequested && !terminal(r.phase()):
		return waits(v1alpha1.ReasonJobRunning, "")
	}
	return model.Health{}
}

// complete reports whether an EphemeralInfra has finished its work. At least one contract must have
// the state Requested or Released, and all such contracts must have finished. A superseded request
// does not count as finished.
func complete(d *Deployment, results []result) bool {
	if !d.endsWhenComplete() {
		return false
	}
	asked := false
	for _, r := range results {
		c := d.contract(r.name)
		if c == nil || modeLive.want(c) == wantStaged {
			continue
		}
		superseded := r.entry != nil && r.entry.Superseded
		if !terminal(r.status.Phase) || superseded || renews(c, r.status.Phase) {
			return false
		}
		asked = true
	}
	return asked
}

// outcome returns the health of a deployment that has ended. The stored outcome of a job is final.
func (o *Observed) outcome(status *v1alpha1.EphemeralInfraStatus, results []result) model.Health {
	d := o.Deployment
	if stored := model.Outcome(status.Conditions); stored != nil {
		return model.HealthFromOutcome(stored)
	}
	failed := func(r result) bool {
		return r.phase() == v1alpha1.ContractPhaseFailed || d.isJob() && r.configured == metav1.ConditionFalse && r.observed.Status.HeldAt != nil
	}
	interrupted := func(r result) bool {
		c := d.contract(r.name)
		if modeLive.want(c) != wantRequested || c.UserData == "" {
			return false
		}
		if r.observed != nil {
			return !endedByItself(r.observed)
		}
		cc, lookedUp := o.Found[r.name]
		return lookedUp && cc == nil // Its deletion has ended the guest, or has removed the evidence of its success.
	}
	changed := func(r result) bool {
		c := d.contract(r.name)
		return modeLive.want(c) == wantRequested && r.observed != nil && !d.ranCurrentSpec(c, r.observed)
	}
	requested := slices.ContainsFunc(d.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.State == v1alpha1.ContractRequested })
	switch {
	case slices.ContainsFunc(results, failed):
		return model.Stalled(v1alpha1.ReasonFailed, "these contracts have failed: "+joinNames(explained(results, failed, result.why)))
	case !d.isJob():
		return model.Health{}
	case d.neverRequested():
		return model.Stalled(fault.ReasonNotRequested, "the job has never run, because its contracts were staged: delete it, and create it with the state Requested")
	case requested && status.EndReason == v1alpha1.EndedDeadline:
		return model.Stalled(v1alpha1.ReasonDeadlineExceeded, o.explainLateness(results))
	case slices.ContainsFunc(results, interrupted):
		return model.Stalled(v1alpha1.ReasonReleased, "these guests were released or deleted before they had powered off: "+joinNames(explained(results, interrupted, result.why)))
	case slices.ContainsFunc(results, changed):
		return model.Stalled(fault.ReasonChanged, "these contracts changed after they were requested, so their current spec has not run: "+namesOf(results, changed)+"; delete the job, and create it again")
	case !d.recordEnded() && d.hasWork(v1alpha1.ContractReleased) && !d.hasWork(v1alpha1.ContractRequested):
		return model.Stalled(v1alpha1.ReasonReleased, "the contracts were released before they had finished")
	}
	return model.Health{}
}

// explainLateness says why a job has missed its deadline.
func (o *Observed) explainLateness(results []result) string {
	unplaced := func(r result) bool {
		return modeLive.want(o.Deployment.contract(r.name)) == wantRequested && (r.phase() == v1alpha1.ContractPhaseRequesting || r.blocked)
	}
	idle := func(r result) bool {
		return r.configured == metav1.ConditionTrue && r.current != nil && r.current.Spec.UserData != ""
	}
	switch {
	case slices.ContainsFunc(results, unplaced):
		delay := func(r result) string { return cmp.Or(o.progress(modeLive, r).message, r.why()) }
		return "the deadline passed before these contracts had a guest: " + joinNames(explained(results, unplaced, delay))
	case slices.ContainsFunc(results, idle):
		return "the user data succeeded, but these guests were still running at the deadline: " + namesOf(results, idle) +
			"; a job must power off, so end its user data with `poweroff`, or set endWhen to Deadline if this is the expected end"
	}
	return "the deadline passed before the contracts had finished; raise ttlSeconds, or set endWhen to Deadline if this is the expected end"
}

// jobResult returns the state and the health of a contract whose part in a job is decided. The state is final, because the
// ComputeContract that shows how the guest has ended is not read again.
func (o *Observed) jobResult(r result, status *v1alpha1.EphemeralInfraStatus) (state v1alpha1.GuestState, v model.Health, decided bool) {
	d, outcome := o.Deployment, model.Outcome(status.Conditions)
	if c := d.contract(r.name); c == nil || c.State == v1alpha1.ContractStaged || !d.isJob() && outcome == nil {
		return "", v, false
	}
	state = o.jobState(r, outcome, status.EndReason)
	was := cmp.Or(d.Status.StateOf(r.name), &v1alpha1.GuestStatus{})
	final := []v1alpha1.GuestState{v1alpha1.GuestComplete, v1alpha1.GuestFailed, v1alpha1.GuestDeadlineExceeded}
	if slices.Contains(final, was.State) && (outcome != nil || terminal(r.phase()) && !o.renewed(r)) {
		state = was.State
	}
	switch {
	case state == "" || state == v1alpha1.GuestComplete:
		return state, v, state != ""
	case state == v1alpha1.GuestDeadlineExceeded && outcome != nil && outcome.Reason == v1alpha1.ReasonDeadlineExceeded:
		return state, model.HealthFromOutcome(outcome), true
	case state == v1alpha1.GuestDeadlineExceeded:
		return state, fails(v1alpha1.ReasonDeadlineExceeded, "the deadline passed before the guest had finished"), true
	case outcome == nil || r.phase() == v1alpha1.ContractPhaseFailed:
		return state, fails(fault.ReasonJobFailed, r.why()), true
	}
	return state, fails(fault.ReasonJobFailed, outcome.Message), true
}

// jobState returns Complete, Failed or DeadlineExceeded, or "" if a contract of a job has no result yet. The outcome may be nil.
func (o *Observed) jobState(r result, outcome *metav1.Condition, end v1alpha1.EndReason) v1alpha1.GuestState {
	released := r.phase() == v1alpha1.ContractPhaseReleased
	switch c := o.Deployment.contract(r.name); {
	case r.phase() == v1alpha1.ContractPhaseFailed && (outcome != nil || !o.renewed(r)):
		return v1alpha1.GuestFailed
	case released && r.observed != nil && endedByItself(r.observed) && r.configured != metav1.ConditionFalse && o.Deployment.ranCurrentSpec(c, r.observed):
		return v1alpha1.GuestComplete
	case outcome == nil:
		return ""
	case outcome.Type == v1alpha1.ConditionComplete:
		return v1alpha1.GuestComplete
	case end == v1alpha1.EndedDeadline && r.configured != metav1.ConditionFalse:
		return v1alpha1.GuestDeadlineExceeded
	case released && r.observed == nil && outcome.Reason == v1alpha1.ReasonFailed: // A record shows only which contracts have failed.
		return v1alpha1.GuestComplete
	}
	return v1alpha1.GuestFailed
}

// endedByItself reports whether a finished guest has powered itself off. Another fulfiller gives no reason, so then only a
// request to release the guest shows the opposite.
func endedByItself(cc *v1alpha1.ComputeContract) bool {
	if a := cc.Status.Attempt; a != nil && a.ClosedReason != "" {
		return a.ClosedReason == v1alpha1.ReasonPoweredOff
	}
	return !compute.ReleaseRequested(cc)
}

// ranCurrentSpec reports whether a finished guest would still satisfy its contract if it were running.
func (d *Deployment) ranCurrentSpec(c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) bool {
	running := *cc
	running.Status.Phase = v1alpha1.ComputeHeld
	return upToDate(d, c, &running) || upToDateExceptKeys(d, c, &running)
}

// storeOutcome sets Complete or Failed on a job that has ended.
func (o *Observed) storeOutcome(status *v1alpha1.EphemeralInfraStatus, results []result) {
	d := o.Deployment
	if !d.isJob() || status.EndReason == "" || model.Outcome(status.Conditions) != nil {
		return
	}
	status.Conditions = slices.Clone(status.Conditions)
	if v := o.outcome(status, results); v.Type != "" {
		meta.SetStatusCondition(&status.Conditions, condition(v1alpha1.ConditionFailed, true, v.Reason, v.Message, 0, o.Now))
	} else if status.EndReason == v1alpha1.EndedComplete {
		meta.SetStatusCondition(&status.Conditions, condition(v1alpha1.ConditionComplete, true, "Succeeded", "the job has succeeded", 0, o.Now))
	}
}

// retainUntil returns when an EphemeralInfra that has ended is due for deletion.
func retainUntil(d *Deployment, status *v1alpha1.EphemeralInfraStatus) time.Time {
	switch ttl, outcome := d.Spec.TTLSecondsAfterFinished, model.Outcome(status.Conditions); {
	case ttl != nil:
		return status.EndedAt.Add(time.Duration(*ttl) * time.Second)
	case outcome != nil && outcome.Reason == v1alpha1.ReasonFailed:
		return status.EndedAt.Add(failedJobRetention)
	}
	return time.Time{}
}
