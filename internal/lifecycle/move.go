package lifecycle

import (
	"cmp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A move is the replacement of a guest with data. Each reconcile computes its state (see movestate.go),
// and then takes the one action of that state.
//
// Three rules keep two guests from being Active together. The caller reads both ComputeContracts
// without a cache. Every change of a role, and the release of a Standby guest, requires the observed
// resourceVersion. A guest becomes Active only after a read has shown that the other guest is Fenced
// or released. A delayed request of an earlier reconcile therefore gets a Conflict.

// moves reports whether the contract has a replacement that takes over its data.
func (s step) moves() bool {
	switch {
	case !inEffect(s.replacementEntry):
		return false
	case s.matches(s.replacementEntry, s.replacement):
		return compute.Role(s.replacement) != ""
	}
	return s.hasData() || compute.Role(s.current) == v1alpha1.DataFenced
}

// hasData reports whether the contract declares data, with or without approval.
func (s step) hasData() bool {
	c := s.Deployment.contract(s.name)
	return c != nil && c.Data != nil
}

// committed reports whether the new guest of a move may have accepted writes. From then on, only an
// abort lets the old guest continue.
func (s step) committed() bool {
	if !s.moves() || compute.Role(s.current) != v1alpha1.DataFenced {
		return false
	}
	return !s.matches(s.replacementEntry, s.replacement) || compute.Role(s.replacement) != v1alpha1.DataStandby
}

// aborting reports whether a user has aborted the move, with a command or with an edit.
func (s step) aborting() bool {
	return s.current.Annotations[v1alpha1.AnnotationAbortMove] == s.replacementEntry.ComputeContract
}

// moveCompletes reports whether the new guest of a move becomes the contract's guest.
func (s step) moveCompletes() bool {
	next := s.replacement
	exists := s.matches(s.replacementEntry, next)
	retries := renews(s.Deployment.contract(s.name), v1alpha1.ContractPhaseFailed)
	switch {
	case !s.currentEnded() && !s.replacesUnreachable():
		return exists && !s.aborting() && s.serves(next)
	case !exists:
		return retries && s.replacementUncreated()
	case releaseUnderway(next):
		return false
	}
	return retries || compute.Role(next) != v1alpha1.DataStandby
}

// serves reports whether a new guest has claimed the data, has applied its user data and passes its
// checks. User data that never exits counts as applied once it has run for replaceAfter.
func (s step) serves(cc *v1alpha1.ComputeContract) bool {
	switch {
	case compute.Role(cc) != v1alpha1.DataActive || !compute.Claimed(cc):
		return false
	case !compute.Held(cc) || compute.Departing(cc):
		return false
	case compute.Unreachable(cc) || compute.BootFailed(cc) || s.unmetChecks(cc) != nil:
		return false
	case compute.Configured(cc):
		return true
	case compute.Reason(cc, v1alpha1.ConditionConfigured) != v1alpha1.ReasonUserDataRuns || compute.StoppedOrStopping(cc):
		return false
	}
	return s.hasLasted(compute.Condition(cc, v1alpha1.ConditionConfigured, metav1.ConditionUnknown), replaceAfter) &&
		s.hasLasted(compute.Condition(cc, v1alpha1.ConditionRestored, metav1.ConditionTrue), replaceAfter)
}

// hasLasted reports whether a condition exists, and the controller has observed it for a period.
func (o *Observed) hasLasted(c *metav1.Condition, period time.Duration) bool {
	return c != nil && min(o.Now.Sub(c.LastTransitionTime.Time), o.Now.Sub(o.AwakeSince)) >= period
}

// move takes the next step of a move while the old guest exists.
func (s step) move(r *result) {
	r.replacementEntry = new(*s.replacementEntry)
	if s.matches(s.replacementEntry, s.replacement) {
		r.replacementEntry.UID, r.replacement = s.replacement.UID, s.replacement
		r.requeue = true // Some states have a timeout.
	}
	state := s.moveState(r)
	s.advanceMove(r, state)
	if r.move = s.describeMove(r, state); r.move != nil {
		r.move.state, r.move.stuck = state, stuck(r, state)
	}
}

// advanceMove takes the action of a state. The other states only wait.
func (s step) advanceMove(r *result, state moveState) {
	old, next := r.current, r.replacement
	switch state {
	case moveRequesting:
		r.acts = append(r.acts, s.createStandby(old))
	case moveNameTaken:
		r.taken, r.requeue = true, true
	case moveBackingUp:
		r.edit(old).Spec.Backup.Request = string(next.UID)
	case moveFencing:
		spec := &r.edit(old).Spec
		spec.DataRole, spec.Backup.Predecessor = v1alpha1.DataFenced, ""
	case movePromoting:
		r.edit(next).Spec.DataRole = v1alpha1.DataActive
		r.edit(next).Spec.Backup.Predecessor = old.Name
		s.expectPorts(r)
	case moveReadingBack:
		r.edit(old).Spec.Backup.Verify = true
		s.expectPorts(r)
	case moveCatchingUp:
		r.edit(next).Spec.DataRole = v1alpha1.DataActive
	case moveFailed, moveSavingFailed:
		if !Finished(next) {
			r.edit(next).Spec.DataRole = v1alpha1.DataFenced
		}
	case moveSuperseded:
		r.losses = s.appendAbortedWrites(r.losses, next)
		metav1.SetMetaDataAnnotation(&r.edit(old).ObjectMeta, v1alpha1.AnnotationAbortMove, next.Name)
	case moveSavingNewGuest, moveAborting:
		spec := &r.edit(next).Spec
		spec.Release = state == moveAborting
		if compute.Role(next) != v1alpha1.DataStandby {
			spec.DataRole, spec.Backup.Aborted = v1alpha1.DataFenced, true
		}
		if r.forced() {
			metav1.SetMetaDataAnnotation(&r.edit(next).ObjectMeta, v1alpha1.AnnotationForceMove, string(next.UID))
		}
	case moveResuming:
		s.resume(r)
	case moveRetrying:
		r.replacementFailure = cmp.Or(s.standbyFailure(r), "it is being released")
	case moveAbandoned:
		r.replacementEntry.Superseded = true
		r.acts = append(r.acts, s.retire(next)...)
	case moveDropped:
		r.replacementEntry = nil
	}
}

// expectPorts tells the new guest on which ports the old one listened. After a rollback, they can differ.
func (s step) expectPorts(r *result) {
	if ports := compute.Data(r.current).ListeningPorts; len(ports) > 0 && !s.needsRollback(r.current) {
		metav1.SetMetaDataAnnotation(&r.edit(r.replacement).ObjectMeta, v1alpha1.AnnotationExpectedPorts, model.FormatPorts(ports))
	}
}

// createStandby returns the action that requests the new guest. After a notice, the request excludes the old host.
func (s step) createStandby(old *v1alpha1.ComputeContract) Action {
	create := s.create(s.replacementEntry.ComputeContract, v1alpha1.DataStandby)
	create.Spec.PowerState = "" // See runsUntilItWorks.
	if spec := *create.Spec; s.evacuates(old) && exclude(create.Spec, old.Status.Winner) {
		create.Requested, create.Baseline = fingerprint(&spec), spec.Baseline()
		create.Notice = compute.Notice(old).Message
	}
	return create
}

// resume makes the old guest Active again. After an abort, the same write records that the move must
// not restart.
func (s step) resume(r *result) {
	old := r.edit(r.current)
	if compute.Role(old) != "" {
		old.Spec.DataRole, old.Spec.Backup.Verify = v1alpha1.DataActive, false
	}
	if s.aborting() {
		old.Annotations[v1alpha1.AnnotationAbortedMove] = s.abortedKey(r)
	}
}

// resumed reports whether the write of resume has been applied or is unnecessary.
func (s step) resumed(r *result) bool {
	if role := compute.Role(r.current); role != "" && role != v1alpha1.DataActive {
		return false
	}
	return !s.aborting() || r.current.Annotations[v1alpha1.AnnotationAbortedMove] == s.abortedKey(r)
}

// abortedKey returns the moveKey of the move that is being aborted.
func (s step) abortedKey(r *result) string {
	c := s.Deployment.contract(s.name)
	requested, data := fingerprint(contractSpec(s.Deployment, c)), c.Data
	if next := r.replacement; next != nil && !upToDate(s.Deployment, c, next) {
		requested = next.Annotations[v1alpha1.AnnotationRequested] // A later edit starts another move.
	}
	if next := r.replacement; next != nil {
		data = next.Spec.Data
	}
	return moveKey(requested, data, compute.Notice(r.current) != nil)
}
