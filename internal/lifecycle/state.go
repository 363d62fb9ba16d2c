package lifecycle

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file computes status.states.

const (
	// maxStateMessages limits the bytes of all messages in status.states together.
	maxStateMessages = 64_000
	// maxWord limits the bytes of a reason or a price, which can come from another server.
	maxWord = 128
)

// doubt returns the stored GuestStatus.Doubt of a contract.
func (d *Deployment) doubt(contract string) string {
	if stored := d.Status.StateOf(contract); stored != nil {
		return stored.Doubt
	}
	return storedDoubt(d.last(contract))
}

// setDoubt changes what doubt returns.
func (d *Deployment) setDoubt(contract, doubt string) {
	d.Status.States = slices.Clone(d.Status.States)
	if d.Status.StateOf(contract) == nil {
		d.Status.States = append(d.Status.States, v1alpha1.GuestStatus{Contract: contract})
	}
	d.Status.StateOf(contract).Doubt = doubt
}

// reportStates sets status.states. It must run after the conditions are set.
func (o *Observed) reportStates(out *Decision) {
	now := metav1.NewTime(o.Now).Rfc3339Copy()
	out.Status.States = nil
	for _, r := range out.results {
		if !validName(r.name) || r.status == nil && o.Deployment.contract(r.name) == nil {
			continue
		}
		limit := messageLimit(len(out.results))
		g := o.guestState(r, &out.Status)
		o.addVerdict(&g, r, out)
		g.Contract, g.Doubt, g.Since = r.name, r.doubt, now
		g.Outdated, g.BackupProblem = r.stale, o.backupProblem(r, limit)
		was := cmp.Or(o.Deployment.Status.StateOf(r.name), &v1alpha1.GuestStatus{})
		retries := slices.ContainsFunc(r.acts, func(a Action) bool { return string(a.Do) == out.Status.RefusedAction })
		if refusal := o.Deployment.refusal(out.Status.Conditions); refusal.Type != "" && (r.taken || retries && was.Cause == refusal.Reason) {
			refuse(&g, refusal)
		}
		g.Reason, g.Cause, g.Message = printable.Prefix(g.Reason, maxWord), printable.Prefix(g.Cause, maxWord), printable.Prefix(g.Message, limit)
		if o.waitsForHost(r) {
			g.WaitingSince = cmp.Or(was.WaitingSince, &now)
			if g.State == v1alpha1.GuestMoving && now.Sub(g.WaitingSince.Time) >= fault.Patience {
				g.State = v1alpha1.GuestMoveBlocked
			}
		}
		if was.State == g.State {
			g.Since = was.Since
		}
		if !terminal(r.phase()) {
			g.EndsAt, g.Price = endOf(r.current, out.Status.ExpiresAt), printable.Prefix(compute.Price(r.current), maxWord)
		}
		if c := r.moving(); c != nil {
			g.Move = &v1alpha1.MoveStatus{
				Reason: c.Reason, Step: int32(moveSteps[c.Reason]), Blocked: c.Status == metav1.ConditionFalse, Message: printable.Prefix(c.Message, limit),
			}
		}
		out.Status.States = append(out.Status.States, g)
	}
}

// messageLimit returns how many bytes each of the three messages of an entry may have.
func messageLimit(entries int) int { return min(maxMessage, maxStateMessages/3/entries) }

// endOf returns the deadline or the end that the host has announced, whichever is earlier.
func endOf(cc *v1alpha1.ComputeContract, deadline *metav1.Time) *metav1.Time {
	if compute.Notice(cc) != nil && (deadline == nil || cc.Status.EndsAt.Before(deadline)) {
		return cc.Status.EndsAt
	}
	return deadline
}

// waitsForHost reports whether a contract needs a guest, or a second one, that no host has started.
func (o *Observed) waitsForHost(r result) bool {
	started := func(cc *v1alpha1.ComputeContract) bool {
		return cc != nil && (cc.Status.Receipt != nil || compute.Held(cc))
	}
	switch {
	case modeOf(o.Deployment).want(o.Deployment.contract(r.name)) != wantRequested:
		return false
	case r.entry == nil || r.phase() == v1alpha1.ContractPhaseReleased:
		return false
	case !started(r.current):
		return true
	case r.move != nil && !r.move.proceeds && r.replacementFailure == "":
		return false // The move waits for a user.
	}
	return (r.replaced || r.move != nil) && !started(r.replacement)
}

func inState(state v1alpha1.GuestState, reason, message string) v1alpha1.GuestStatus {
	return v1alpha1.GuestStatus{State: state, Reason: reason, Message: message}
}

func because(state v1alpha1.GuestState, c *metav1.Condition) v1alpha1.GuestStatus {
	return inState(state, c.Reason, c.Message)
}

// guestState returns the state, the reason and the message of a contract's guest.
func (o *Observed) guestState(r result, status *v1alpha1.EphemeralInfraStatus) v1alpha1.GuestStatus {
	d := o.Deployment
	requested := modeLive.want(d.contract(r.name)) == wantRequested
	message := ptr.Deref(r.status, v1alpha1.ContractStatus{}).Message
	switch phase := r.phase(); {
	case d.DeletionTimestamp != nil:
		return inState(v1alpha1.GuestEnding, v1alpha1.ReasonDeleting, cmp.Or(r.waitsFor(), "the deployment is being deleted"))
	case holdReason(status.Conditions) != "":
		return because(v1alpha1.GuestOnHold, meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionOnHold))
	case phase == v1alpha1.ContractPhaseFailed:
		return inState(v1alpha1.GuestFailed, v1alpha1.ReasonFailed, message)
	case phase == v1alpha1.ContractPhaseReleased:
		return inState(v1alpha1.GuestEnded, v1alpha1.ReasonReleased, message)
	case phase == v1alpha1.ContractPhaseReleasing, r.current != nil && compute.ReleaseRequested(r.current):
		return inState(v1alpha1.GuestEnding, v1alpha1.ReasonClosing, cmp.Or(r.waitsFor(), message))
	case phase == v1alpha1.ContractPhaseDeployed && r.current != nil:
		return r.deployedState()
	case status.EndedAt != nil || d.recordEnded():
		return inState(v1alpha1.GuestEnded, v1alpha1.ReasonRecordEnded, message)
	case !requested:
		return inState(v1alpha1.GuestStaged, "", "")
	case r.current != nil:
		return r.requestState()
	case o.observer():
		return inState(v1alpha1.GuestManagedElsewhere, o.Gate.Reason, o.Gate.Message)
	case r.blocked:
		return inState(v1alpha1.GuestRequesting, o.Gate.Reason, message)
	}
	return inState(v1alpha1.GuestRequesting, "", message)
}

// requestState returns the state of a guest that has not received its user data.
func (r result) requestState() v1alpha1.GuestStatus {
	cc := r.current
	lacksData := compute.DeclaresData(cc) && !compute.OwnsData(cc)
	unprepared := cc.Spec.Prepare != "" && !compute.Data(cc).Prepared
	switch failure := compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionRestored); {
	case r.move != nil:
		return r.movingState()
	case lacksData && failure != nil:
		return because(v1alpha1.GuestRestoreFailed, failure)
	case lacksData && cc.Status.Receipt != nil && unprepared:
		return inState(v1alpha1.GuestStarting, v1alpha1.ReasonRestoring, "data.prepare runs before the guest receives its data")
	case lacksData && cc.Status.Receipt != nil:
		return inState(v1alpha1.GuestRestoring, v1alpha1.ReasonRestoring, "the user data runs after the restore")
	case cc.Status.Winner != "":
		return inState(v1alpha1.GuestStarting, v1alpha1.ReasonAwarded, r.why())
	}
	return inState(v1alpha1.GuestRequesting, compute.Reason(cc, v1alpha1.ConditionBidderFound), r.why())
}

func (r result) movingState() v1alpha1.GuestStatus {
	if r.move.proceeds && !r.move.stuck {
		return inState(v1alpha1.GuestMoving, r.move.reason, r.move.message)
	}
	return inState(v1alpha1.GuestMoveBlocked, r.move.reason, r.move.message)
}

// deployedState returns the state of a guest whose contract is Deployed. The host's notice comes
// first, because the user must act before the announced time. Only a move in progress precedes it.
func (r result) deployedState() v1alpha1.GuestStatus {
	cc := r.current
	faulty := r.judge().State
	switch notice := compute.Notice(cc); {
	case r.move != nil && inEffect(r.replacementEntry):
		return r.movingState()
	case notice != nil && compute.Stopped(cc):
		return inState(v1alpha1.GuestEnding, notice.Reason, "the guest is stopped, and "+notice.Message)
	case notice != nil && r.move != nil:
		return inState(v1alpha1.GuestEnding, notice.Reason, notice.Message+"; "+r.move.message)
	case notice != nil:
		return because(v1alpha1.GuestEnding, notice)
	case faulty != nil && faulty.Down:
		return because(faulty.State, faulty.Found)
	}
	return r.serviceState(faulty)
}

// serviceState returns the state of a guest that accepts logins. The finding may be nil.
func (r result) serviceState(faulty *fault.Finding) v1alpha1.GuestStatus {
	cc := r.current
	switch power := r.power; {
	case cc.Spec.PowerState == v1alpha1.PowerStopped && power != nil && power.Status != metav1.ConditionTrue && power.Reason != v1alpha1.ReasonPowerUnsupported:
		return because(v1alpha1.GuestStopping, power)
	case r.move != nil:
		return r.movingState()
	case compute.Role(cc) == v1alpha1.DataFenced || compute.MayBeFenced(cc):
		return inState(v1alpha1.GuestMoving, v1alpha1.ReasonFenced, "the guest's processes are stopped for a move")
	case faulty != nil:
		return because(faulty.State, faulty.Found)
	case r.replacementFailure != "":
		return inState(v1alpha1.GuestChanged, v1alpha1.ReasonReplacementFailed, "")
	case r.replaced:
		return inState(v1alpha1.GuestRunning, v1alpha1.ReasonReplacing, "")
	case r.stale:
		return inState(v1alpha1.GuestChanged, "", "")
	}
	return inState(v1alpha1.GuestRunning, "", "")
}
