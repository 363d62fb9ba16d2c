package infra

import (
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// invariants checks the rules that must hold in every order of events:
//
//	L1  An attempt starts with a status write, for a Requested contract of a live
//	    deployment. The contract must be unfinished, or have a policy to replace it on
//	    failure or on change. A replacement on change requires an existing ComputeContract.
//	L2  Each attempt creates at most one ComputeContract. A contract has two active
//	    ComputeContracts only while one replaces the other, and never has three.
//	L3  A ComputeContract is released only on request.
//	L4  A ComputeContract is deleted only after it is Released or Failed.
//	L5  A ComputeContract is removed only after its deployment has recorded the outcome.
//	L6  A finished contract stays finished until it is staged again or replaced.
//	L7  A deployment ends once, and only when it is complete or has expired.
//	L8  A deployment is not removed while it has unfinished ComputeContracts.
//	L9  A ComputeContract is reported as vanished only if it was force-deleted.
//	L10 A ComputeContract is created only after a status write has confirmed that
//	    the controller read the current version of the deployment.
//	L11 No attempt starts if the workspace is gone. If its state is unknown, the status
//	    decides whether it counts as gone. A controller must update the WorkspaceBound
//	    condition if it knows the workspace's state, and must not change it otherwise.
//	L12 A refusal is reported only if it happened, and only once.
//	L13 A replacement takes over only after it was Held, or after the previous
//	    ComputeContract has finished.
//
// A controller may create a ComputeContract for an attempt that another controller has ended since
// the first controller's last read. Such a ComputeContract is called "late". It is exempt from the
// rules about attempts, but must eventually be deleted.
type invariants struct {
	*world
	fail     func(string, ...any)
	attempts map[owned][]*attempt
	late     map[types.UID]bool
	// A contract is in the "forced" set if its ComputeContract was force-deleted or its status
	// entry was lost.
	forced map[owned]bool
}

// owned identifies a contract of a deployment.
type owned struct {
	owner    types.UID
	contract string
}

// An attempt is one request for a contract's guest.
type attempt struct {
	name    string
	created int
	// The "asked" field is true if a release was requested at any time after the attempt started.
	asked bool
	// The "ends" field is true if the attempt ended because the deployment was deleted. In that
	// case, the deployment must store the outcome in its status.
	ends bool
}

func newInvariants(w *world, fail func(string, ...any)) *invariants {
	return &invariants{world: w, fail: fail, attempts: map[owned][]*attempt{}, late: map[types.UID]bool{}, forced: map[owned]bool{}}
}

func ownedBy(cc *v1alpha1.ComputeContract) owned {
	return owned{lifecycle.HolderUID(cc), cc.Labels[v1alpha1.LabelContract]}
}

func entryOf(d *lifecycle.Deployment, contract string) *v1alpha1.ContractRequest {
	for i := range d.Status.Requests {
		if d.Status.Requests[i].Contract == contract {
			return &d.Status.Requests[i]
		}
	}
	return nil
}

// replacementOf returns a contract's entry in status.replacements, or nil.
func replacementOf(d *lifecycle.Deployment, contract string) *v1alpha1.ContractRequest {
	for i := range d.Status.Replacements {
		if d.Status.Replacements[i].Contract == contract {
			return &d.Status.Replacements[i]
		}
	}
	return nil
}

// ofUID returns the ComputeContract with the given UID, or nil if it does not exist.
func (l *invariants) ofUID(uid types.UID) *v1alpha1.ComputeContract {
	for _, cc := range l.at().contracts {
		if cc.UID == uid {
			return cc
		}
	}
	return nil
}

func declared(d *lifecycle.Deployment, contract string) *v1alpha1.Contract {
	for i := range d.Spec.Contracts {
		if d.Spec.Contracts[i].Name == contract {
			return &d.Spec.Contracts[i]
		}
	}
	return nil
}

func stateOf(d *lifecycle.Deployment, contract string) v1alpha1.ContractState {
	if c := declared(d, contract); c != nil {
		return c.State
	}
	return ""
}

func phaseOf(d *lifecycle.Deployment, contract string) v1alpha1.ContractPhase {
	for _, c := range d.Status.Contracts {
		if c.Name == contract {
			return c.Phase
		}
	}
	return ""
}

func over(p v1alpha1.ContractPhase) bool {
	return p == v1alpha1.ContractPhaseReleased || p == v1alpha1.ContractPhaseFailed
}

func (l *invariants) deploymentWritten(was, is *lifecycle.Deployment, gone bool) {
	if was == nil {
		return
	}
	for i := range is.Status.Requests {
		l.entryWritten(was, is, &is.Status.Requests[i])
	}
	for i := range is.Status.Replacements {
		l.replacementWritten(was, is, &is.Status.Replacements[i])
	}
	for o, all := range l.attempts {
		if s := stateOf(is, o.contract); o.owner == is.UID && (s != v1alpha1.ContractRequested || is.DeletionTimestamp != nil || is.Status.EndedAt != nil) {
			for _, a := range all {
				a.asked = true
			}
		}
	}
	for _, c := range is.Status.Contracts {
		o, before := owned{is.UID, c.Name}, phaseOf(was, c.Name)
		a, b := entryOf(was, c.Name), entryOf(is, c.Name)
		same := a == nil && b == nil || a != nil && b != nil && a.UID == b.UID && !b.Superseded
		if over(before) && c.Phase != before && same && stateOf(is, c.Name) != v1alpha1.ContractStaged && !l.forced[o] {
			l.fail("L6: %s: %s was %s and is %s", is.Name, c.Name, before, c.Phase)
		}
		if c.Phase == v1alpha1.ContractPhaseFailed && before != c.Phase && c.Message != "" && !l.forced[o] {
			l.fail("L9: %s: %s: %s", is.Name, c.Name, c.Message)
		}
	}
	l.endWritten(was, is)
	if !gone {
		return
	}
	for _, cc := range l.at().contracts {
		if o := ownedBy(cc); o.owner == is.UID && !lifecycle.Finished(cc) && !l.late[cc.UID] && !l.forced[o] {
			l.fail("L8: %s is gone and %s is %s", is.Name, cc.Name, cc.Status.Phase)
		}
	}
}

func (l *invariants) entryWritten(was, is *lifecycle.Deployment, r *v1alpha1.ContractRequest) {
	o, before := owned{is.UID, r.Contract}, entryOf(was, r.Contract)
	if all := l.attempts[o]; r.Superseded && before != nil && !before.Superseded && is.DeletionTimestamp != nil && len(all) > 0 {
		all[len(all)-1].ends = true
	}
	if r.UID != "" || !begun(was, r) {
		return // The entry already existed, or its ComputeContract was adopted.
	}
	if before != nil && before.UID == "" {
		l.attempts[o][len(l.attempts[o])-1].name = r.ComputeContract
		return
	}
	l.attempts[o] = append(l.attempts[o], &attempt{name: r.ComputeContract})
	phase := phaseOf(was, r.Contract)
	c := declared(is, r.Contract)
	replaced := c != nil && c.Replace != v1alpha1.ReplaceNever && c.Replace != "" && phase == v1alpha1.ContractPhaseFailed
	startable := replaced || phase == "" || phase == v1alpha1.ContractPhaseStaged || before != nil && before.Superseded
	if stateOf(is, r.Contract) != v1alpha1.ContractRequested || is.DeletionTimestamp != nil || is.Status.EndedAt != nil || !startable {
		l.fail("L1: %s: %s requested, state %s, phase %s, deleted %s, ended %s",
			is.Name, r.Contract, stateOf(is, r.Contract), phase, is.DeletionTimestamp, is.Status.EndedAt)
	}
}

// begun reports whether r, a status entry without a UID, starts a new attempt. It
// returns false if r was already pending in status.replacements and has only been moved.
func begun(was *lifecycle.Deployment, r *v1alpha1.ContractRequest) bool {
	o := replacementOf(was, r.Contract)
	return o == nil || o.UID != "" || o.ComputeContract != r.ComputeContract
}

func (l *invariants) replacementWritten(was, is *lifecycle.Deployment, r *v1alpha1.ContractRequest) {
	o, before, c := owned{is.UID, r.Contract}, entryOf(was, r.Contract), declared(is, r.Contract)
	if before != nil && r.UID != "" && before.UID == r.UID {
		own, next := l.ofUID(r.UID), (*v1alpha1.ComputeContract)(nil)
		if now := entryOf(is, r.Contract); now != nil {
			next = l.ofUID(now.UID)
		}
		if !r.Superseded || own != nil && !lifecycle.Finished(own) && (next == nil || next.Status.HeldAt == nil) && !l.forced[o] {
			l.fail("L13: %s: %s is replaced by %+v", is.Name, r.ComputeContract, next)
		}
		return
	}
	if r.UID != "" || !begun(was, r) {
		return
	}
	l.attempts[o] = append(l.attempts[o], &attempt{name: r.ComputeContract})
	if own := entryOf(is, r.Contract); c == nil || c.State != v1alpha1.ContractRequested || c.Replace != v1alpha1.ReplaceOnChange || own == nil || own.Superseded || replacementOf(was, r.Contract) != nil ||
		is.DeletionTimestamp != nil || is.Status.EndedAt != nil {
		l.fail("L1: %s: %+v is to replace %+v of %+v", is.Name, r, own, c)
	}
}

func (l *invariants) workspaceWritten(was, is *lifecycle.Deployment, saw lifecycle.Workspace) {
	const kind = v1alpha1.ConditionWorkspaceBound
	a, b := meta.FindStatusCondition(was.Status.Conditions, kind), meta.FindStatusCondition(is.Status.Conditions, kind)
	reportedGone := a != nil && a.Status == metav1.ConditionFalse
	if saw == lifecycle.WorkspaceGone || saw == lifecycle.WorkspaceUnknown && reportedGone {
		for _, r := range is.Status.Requests {
			before := entryOf(was, r.Contract)
			if r.UID == "" && (before == nil || before.UID != "") && begun(was, &r) {
				l.fail("L11: %s: %s is requested and the workspace is gone", is.Name, r.Contract)
			}
		}
		for _, r := range is.Status.Replacements {
			if r.UID == "" && begun(was, &r) {
				l.fail("L11: %s: %s is replaced and the workspace is gone", is.Name, r.Contract)
			}
		}
	}
	right := false
	switch saw {
	case lifecycle.WorkspaceStatic:
		right = b == nil
	case lifecycle.WorkspaceUnknown:
		right = equality.Semantic.DeepEqual(a, b)
	case lifecycle.WorkspaceBound:
		right = (a == nil) == (b == nil) && (b == nil || b.Status == metav1.ConditionTrue)
	case lifecycle.WorkspaceGone:
		right = b != nil && b.Status == metav1.ConditionFalse
	}
	if !right {
		l.fail("L11: %s: workspace %d, but the condition is %+v after %+v", is.Name, saw, b, a)
	}
}

func (l *invariants) refusalWritten(was, is *lifecycle.Deployment, wasRefused bool) {
	a, b := refused(was), refused(is)
	if b == nil || b.Reason == v1alpha1.ReasonNameTaken {
		return
	}
	if a == nil && !wasRefused {
		l.fail("L12: %s: nothing was refused, but the condition is %+v", is.Name, b)
	}
	if a != nil && *a != *b && a.ObservedGeneration == b.ObservedGeneration && l.now.Before(a.LastTransitionTime.Add(30*time.Second)) {
		l.fail("L12: %s: the condition is %+v too soon after %+v", is.Name, b, a)
	}
}

func (l *invariants) endWritten(was, is *lifecycle.Deployment) {
	a, b := was.Status.EndedAt, is.Status.EndedAt
	switch {
	case a != nil && (!a.Equal(b) || was.Status.EndReason != is.Status.EndReason):
		l.fail("L7: %s ended %s, now %s", is.Name, a, b)
	case a != nil || b == nil || !is.Status.ExpiresAt.After(l.now):
		return
	}
	asked := false
	for _, c := range is.Spec.Contracts {
		begun := entryOf(is, c.Name) != nil || over(phaseOf(was, c.Name)) || c.State == v1alpha1.ContractReleased
		if !l.forced[owned{is.UID, c.Name}] && c.State != v1alpha1.ContractStaged && !(begun && over(phaseOf(is, c.Name))) {
			l.fail("L7: %s ended with %s %s", is.Name, c.Name, phaseOf(was, c.Name))
		}
		asked = asked || c.State != v1alpha1.ContractStaged
	}
	if !asked {
		l.fail("L7: %s ended before anything was requested", is.Name)
	}
}

func (l *invariants) created(cc *v1alpha1.ComputeContract) {
	o := ownedBy(cc)
	d := l.deployment(o.owner)
	most, late := 0, true
	for i, of := range []func(*lifecycle.Deployment, string) *v1alpha1.ContractRequest{entryOf, replacementOf} {
		if d == nil {
			break
		}
		if entry := of(d, o.contract); entry != nil && entry.UID == "" && entry.ComputeContract == cc.Name {
			most, late = i, false
		}
	}
	l.late[cc.UID] = late
	var of *attempt
	for _, a := range l.attempts[o] {
		if a.name == cc.Name {
			of = a
		}
	}
	if of == nil && !late {
		l.fail("L2: %s was created without an attempt", cc.Name)
	}
	if late {
		return
	}
	if of.created++; of.created > 1 && !l.forced[o] {
		l.fail("L2: %s was created twice", cc.Name)
	}
	for _, other := range l.at().contracts {
		if ownedBy(other) == o && !lifecycle.Finished(other) && !l.late[other.UID] && !l.forced[o] {
			if most--; most < 0 {
				l.fail("L2: %s was created while %s is active", cc.Name, other.Name)
			}
		}
	}
}

func (l *invariants) released(cc *v1alpha1.ComputeContract) {
	o := ownedBy(cc)
	if cc.DeletionTimestamp != nil || l.deployment(o.owner) == nil || l.late[cc.UID] || l.forced[o] {
		return
	}
	if r := replacementOf(l.deployment(o.owner), o.contract); r != nil && r.UID == cc.UID && (r.Superseded || userDataFailed(cc)) {
		return // L13 covers this case.
	}
	asked := false
	for _, a := range l.attempts[o] {
		asked = a.name == cc.Name && a.asked || asked && a.name != cc.Name
	}
	if !asked {
		l.fail("L3: %s was released without a request", cc.Name)
	}
}

func (l *invariants) withdrawn(cc *v1alpha1.ComputeContract) {
	if cc.Status.Phase != v1alpha1.ComputePending || !cc.Spec.Release && cc.DeletionTimestamp == nil && l.deployment(ownedBy(cc).owner) != nil {
		l.fail("L3: %s was withdrawn: %s, release %t", cc.Name, cc.Status.Phase, cc.Spec.Release)
	}
}

func (l *invariants) deleted(cc *v1alpha1.ComputeContract) {
	if !lifecycle.Finished(cc) {
		l.fail("L4: %s was deleted while %s", cc.Name, cc.Status.Phase)
	}
}

func (l *invariants) contractGone(cc *v1alpha1.ComputeContract) {
	o := ownedBy(cc)
	if l.forced[o] || o.owner == "" {
		return
	}
	if !lifecycle.Finished(cc) {
		l.fail("L4: %s is gone while %s", cc.Name, cc.Status.Phase)
	}
	d := l.deployment(o.owner)
	if d == nil || l.late[cc.UID] {
		return
	}
	switch r, other := entryOf(d, o.contract), replacementOf(d, o.contract); {
	case other != nil && other.UID == cc.UID:
	case r == nil || r.UID != cc.UID:
		l.fail("L5: %s is gone but its deployment has no entry for it", cc.Name)
	case (!r.Superseded || l.attempts[o][len(l.attempts[o])-1].ends) && string(phaseOf(d, o.contract)) != string(cc.Status.Phase):
		l.fail("L5: %s is gone, was %s, but its deployment reports %s", cc.Name, cc.Status.Phase, phaseOf(d, o.contract))
	}
}

func (l *invariants) endedItself(d *lifecycle.Deployment) {
	if d.Status.EndedAt == nil {
		l.fail("L7: %s was deleted and hasn't ended", d.Name)
	}
	for _, cc := range l.at().contracts {
		if o := ownedBy(cc); o.owner == d.UID && !lifecycle.Finished(cc) && !l.late[cc.UID] && !l.forced[o] {
			l.fail("L8: %s deletes itself and %s is %s", d.Name, cc.Name, cc.Status.Phase)
		}
	}
}
