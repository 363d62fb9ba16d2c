package lifecycle

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file gives each entry of status.states its verdict, and derives Ready, Reconciling and Stalled from the entries.
// Reconciling and Stalled report whether the current spec has been applied completely, whereas Ready reports whether the
// guests of that spec can be used.

// wholeHealth returns the health of a deployment if it does not depend on single contracts, and otherwise nil.
func (o *Observed) wholeHealth(m mode, results []result, status *v1alpha1.EphemeralInfraStatus) *model.Health {
	invalid := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionRecordValid)
	switch outcome := model.Outcome(status.Conditions); {
	case outcome != nil:
		return new(model.HealthFromOutcome(outcome))
	case m == modeDeleting:
		return &model.Health{} // The deletionTimestamp takes precedence over all conditions.
	case m == modeExpired:
		return new(model.Stalled(v1alpha1.ReasonExpired, messageExpired))
	case m == modeEnding && slices.ContainsFunc(results, result.busy):
		return new(model.Reconciling(v1alpha1.ReasonRecordEnded, cmp.Or(waitingContracts(results), "the deployment has ended, and its guests are being released")))
	case m == modeEnding:
		return new(o.outcome(status, results))
	case meta.IsStatusConditionFalse(status.Conditions, v1alpha1.ConditionRecordValid):
		return new(model.Stalled(model.ReasonRecordInvalid, invalid.Message))
	}
	return nil
}

// addVerdict completes an entry that has only its state.
func (o *Observed) addVerdict(g *v1alpha1.GuestStatus, r result, out *Decision) {
	p, v, ready := o.progress(out.mode, r), o.entryHealth(r, out), o.isReady(out.mode, r)
	if state, outcome, decided := o.jobResult(r, &out.Status); decided {
		*g, v, ready = inState(state, outcome.Reason, ""), outcome, state == v1alpha1.GuestComplete
	}
	if v.Type == model.ConditionReconciling && fault.CauseNamed(v.Reason).Course == fault.Normal {
		switch {
		case p.cause != "" && r.move == nil && !r.replaced && out.mode == modeLive:
			v.Reason, v.Message = p.cause, ""
		case p.cause != "":
			v.Reason = p.cause
		case g.State == v1alpha1.GuestUnreachable && r.replaced:
			v.Reason = v1alpha1.ReasonGuestUnreachable
		}
	}
	g.Step, g.Obstacle, g.Ready = p.step, o.obstacle(r, p), ready
	g.Verdict, g.Cause, g.Message = model.VerdictOf(v), v.Reason, joinMessages(v.Message, p.message, g.Message)
	if step := fault.Steps[g.Step]; g.Message == "" && g.Verdict == v1alpha1.VerdictWaiting && step != "" {
		g.Message = strings.ToLower(step[:1]) + step[1:]
	}
}

// entryHealth returns the health of one contract, with the causes that concern the whole deployment.
func (o *Observed) entryHealth(r result, out *Decision) model.Health {
	switch hold := meta.FindStatusCondition(out.Status.Conditions, v1alpha1.ConditionOnHold); {
	case out.mode == modeDeleting:
		return model.Reconciling(v1alpha1.ReasonDeleting, "")
	case holdReason(out.Status.Conditions) != "":
		return model.Stalled(v1alpha1.ConditionOnHold, hold.Message)
	case out.whole == nil:
		return o.contractHealth(r)
	case out.mode != modeLive && r.busy():
		return model.Reconciling(fault.ReasonInProgress, messageReleasing)
	case out.mode != modeLive && r.phase() == v1alpha1.ContractPhaseFailed && out.whole.Type != "": // The success of a job is final.
		return model.Stalled(v1alpha1.ReasonFailed, r.why())
	case out.whole.Type != model.ConditionStalled || out.whole.Reason == v1alpha1.ReasonFailed: // Another contract is the cause.
		return model.Health{}
	}
	return *out.whole
}

// joinMessages omits each message that says nothing new.
func joinMessages(messages ...string) (joined string) {
	for _, message := range messages {
		switch {
		case strings.Contains(message, joined):
			joined = message
		case !strings.Contains(joined, message[strings.LastIndex(message, ": ")+1:]):
			joined += "; " + message
		}
	}
	return joined
}

// isReady reports whether a contract is in its desired phase, and whether its guest works and has the current spec.
func (o *Observed) isReady(m mode, r result) bool {
	works := r.judge().DeploymentReady == nil && r.dataUnavailable() == nil
	return o.asAsked(m, r) && works && !r.stale && o.jobProgress(r).Type == ""
}

// reportHealth sets Reconciling or Stalled. A contract that has failed takes precedence over one that waits.
func (o *Observed) reportHealth(out *Decision) {
	with := func(verdict v1alpha1.Verdict) model.Health {
		return combineEntries(out.Status.States, func(g *v1alpha1.GuestStatus) bool { return g.Verdict == verdict })
	}
	d, v := o.Deployment, cmp.Or(out.whole, new(cmp.Or(with(v1alpha1.VerdictFailed), with(v1alpha1.VerdictWaiting))))
	model.SetHealth(&out.Status.Conditions, d.withObstacles(*v, out.Status.Conditions), d.Generation, o.Now)
}

// combineEntries returns the verdict and the cause of the first selected entry, with the messages of all. Each message is shortened.
func combineEntries(states []v1alpha1.GuestStatus, selected func(*v1alpha1.GuestStatus) bool) (v model.Health) {
	var names []string
	for i := range states {
		if g := &states[i]; selected(g) {
			v, names = cmp.Or(v, model.HealthOfEntry(g)), append(names, named(g.Contract, g.Message))
		}
	}
	v.Message = joinNames(names)
	return v
}

// unreadiness returns the reason and the message for the entries that are not ready. The message is empty if all are.
func unreadiness(states []v1alpha1.GuestStatus) model.Health {
	v := combineEntries(states, func(g *v1alpha1.GuestStatus) bool { return !g.Ready })
	failed := combineEntries(states, func(g *v1alpha1.GuestStatus) bool { return !g.Ready && g.Verdict == v1alpha1.VerdictFailed })
	v.Reason = cmp.Or(failed.Reason, v.Reason, fault.ReasonInProgress)
	return v
}

// reportReady sets Ready. A job with user data, and any deployment that has ended, is Ready only if it has succeeded.
func (o *Observed) reportReady(out *Decision) {
	v := unreadiness(out.Status.States)
	ready := v.Message == ""
	switch {
	case model.Outcome(out.Status.Conditions) != nil, out.mode == modeEnding:
		ready, v = out.whole.Type == "", model.Health{Reason: v1alpha1.ReasonRecordEnded, Message: out.whole.Message}
	case out.mode == modeDeleting:
		ready, v = false, model.Health{Reason: v1alpha1.ReasonDeleting, Message: waitingContracts(out.results)}
	case out.mode == modeLive && o.onHold():
		ready, v = false, model.Health{Reason: v1alpha1.ConditionOnHold, Message: "the store and the repository disagree: see condition OnHold"}
	case out.whole != nil:
		ready, v = false, *out.whole
	case ready:
		v.Reason = "AsAsked"
	}
	meta.SetStatusCondition(&out.Status.Conditions, condition(v1alpha1.ConditionReady, ready, v.Reason, v.Message, o.Deployment.Generation, o.Now))
}

// withObstacles adjusts the health of a deployment if the deployment is on hold or the API server
// has refused an action.
func (d *Deployment) withObstacles(v model.Health, conditions []metav1.Condition) model.Health {
	switch refusal := d.refusal(conditions); {
	case d.DeletionTimestamp != nil:
		return v
	case holdReason(conditions) != "":
		return model.Stalled(v1alpha1.ConditionOnHold, meta.FindStatusCondition(conditions, v1alpha1.ConditionOnHold).Message)
	case refusal.Type == model.ConditionStalled, refusal.Type != "" && v.Type != model.ConditionStalled:
		return refusal
	}
	return v
}

// backupProblem returns the value of GuestStatus.BackupProblem.
func (o *Observed) backupProblem(r result, limit int) *v1alpha1.BackupProblem {
	c := o.backedUp(r)
	if c == nil {
		return nil
	}
	c.Type = v1alpha1.ConditionBackedUp
	if compute.DataFailure([]metav1.Condition{*c}, c.Type) == nil {
		return nil
	}
	return &v1alpha1.BackupProblem{Reason: c.Reason, Message: printable.Prefix(c.Message, limit)}
}
