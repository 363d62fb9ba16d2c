package lifecycle

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A move is the replacement of a guest with data. The roles of the two ComputeContracts are its
// durable state:
//
//	old     new      waits for
//	Active  Standby  a host, a backup of the old guest, and the restore of that backup
//	Fenced  Standby  the final backup
//	Fenced  Active   the claim and the user data; then the entries are exchanged
//	Fenced  Fenced   an abort, because the new guest has failed
//
// Three rules keep two guests from being Active together. The caller reads both ComputeContracts
// without a cache. Every change of a role, and the release of a Standby guest, requires the observed
// resourceVersion. A guest becomes Active only after a read has shown that the other guest is Fenced
// or released. A delayed request of an earlier reconcile therefore gets a Conflict.

// moves reports whether the contract has a replacement that takes over its data.
func (s step) moves() bool {
	switch {
	case s.other == nil || s.other.Superseded:
		return false
	case s.matches(s.other, s.replacement):
		return roleOf(s.replacement) != ""
	}
	return s.hasData() || roleOf(s.found) == v1alpha1.DataFenced
}

// hasData reports whether the contract declares data, with or without approval.
func (s step) hasData() bool {
	c := s.Deployment.contract(s.name)
	return c != nil && c.Data != nil
}

// committed reports whether the new guest of a move may have accepted writes. From then on, only an
// abort lets the old guest continue.
func (s step) committed() bool {
	return s.moves() && roleOf(s.found) == v1alpha1.DataFenced && (!s.matches(s.other, s.replacement) || roleOf(s.replacement) != v1alpha1.DataStandby)
}

// aborting reports whether a user has asked to abort the move.
func (s step) aborting() bool {
	return s.found.Annotations[v1alpha1.AnnotationAbortMove] == s.other.ComputeContract
}

// takesOver reports whether the new guest of a move becomes the contract's guest.
func (s step) takesOver() bool {
	next := s.replacement
	if s.matches(s.entry, s.found) && !Finished(s.found) && !s.replacesUnreachable() {
		return s.matches(s.other, next) && !s.aborting() && s.serves(next)
	}
	retries := renews(s.Deployment.contract(s.name), v1alpha1.ContractPhaseFailed)
	if !s.matches(s.other, next) {
		return retries && next == nil && s.other.UID == ""
	}
	return (retries || roleOf(next) != v1alpha1.DataStandby) && !next.Spec.Release && next.Status.Phase != v1alpha1.ComputeReleased
}

// serves reports whether a new guest has claimed the data and has applied its user data. User data
// that never exits counts as applied once it has run for replaceAfter.
func (s step) serves(cc *v1alpha1.ComputeContract) bool {
	if roleOf(cc) != v1alpha1.DataActive || dataOf(cc).Generation == 0 || cc.Status.Phase != v1alpha1.ComputeHeld || departing(cc) ||
		meta.IsStatusConditionFalse(cc.Status.Conditions, v1alpha1.ConditionGuestReachable) ||
		meta.IsStatusConditionFalse(cc.Status.Conditions, v1alpha1.ConditionGuestBooted) {
		return false
	}
	r := result{live: cc}
	if r.condition(v1alpha1.ConditionConfigured, metav1.ConditionTrue) != nil {
		return true
	}
	running, restored := r.condition(v1alpha1.ConditionConfigured, metav1.ConditionUnknown), r.condition(v1alpha1.ConditionRestored, metav1.ConditionTrue)
	return running != nil && running.Reason == v1alpha1.ReasonUserDataRuns && restored != nil && !stopped(cc) &&
		min(s.Now.Sub(restored.LastTransitionTime.Time), s.Now.Sub(running.LastTransitionTime.Time), s.Now.Sub(s.AwakeSince)) >= replaceAfter
}

// stopped reports whether a guest is switched off or is about to be switched off.
func stopped(cc *v1alpha1.ComputeContract) bool {
	return cc.Spec.PowerState == v1alpha1.PowerStopped || meta.IsStatusConditionTrue(cc.Status.Conditions, v1alpha1.ConditionGuestStopped)
}

// move takes the next step of a move while the old guest exists.
func (s step) move(r *result) {
	other, next := *s.other, s.replacement
	r.other = &other
	if !s.matches(&other, next) {
		s.moveWithoutGuest(r)
		return
	}
	other.UID, r.replacement = next.UID, next
	r.requeue = true // Some steps have a timeout.
	switch {
	case roleOf(next) != v1alpha1.DataStandby:
		s.finishMove(r)
	case departing(next):
		s.abandonMove(r)
	case s.aborting():
		r.edit(next).Spec.Release = true
		r.move = abortingMove()
	case s.paused:
		r.move = blockedMove(s.pausedMessage() + "; the move continues afterwards, unless you run `kubectl infra move --abort`")
	case departing(r.live):
		r.move = moveAt(v1alpha1.ReasonFinalBackup, "waiting for the release of the old guest")
	case dataOf(next).Generation > dataOf(r.live).Generation:
		s.catchUp(r)
	case !s.wantsMove(r) || s.standbyFailure(r) != "":
		r.edit(next).Spec.Release = true
		r.move = abortingMove()
	default:
		s.prepareMove(r)
	}
}

// moveWithoutGuest handles a move whose new ComputeContract was deleted or has not been created.
func (s step) moveWithoutGuest(r *result) {
	switch {
	case s.aborting() && s.resume(r):
	case r.other.UID != "" && roleOf(r.live) == v1alpha1.DataFenced:
		r.move = failedMove("its ComputeContract was deleted")
	case s.paused:
		r.move = blockedMove(s.pausedMessage())
	case r.other.UID != "" || s.aborting() || !s.wantsMove(r) || s.Deployment.withheld(s.name):
		r.other = nil
	case s.replacement != nil:
		r.taken, r.requeue = true, true
	default:
		create := s.create(r.other.ComputeContract, v1alpha1.DataStandby)
		if spec := *create.Spec; s.evacuates(r.live) && exclude(create.Spec, r.live.Status.Winner) {
			create.Requested, create.Baseline = fingerprint(&spec), spec.Baseline()
		}
		r.acts = append(r.acts, create)
		r.move = moveAt(v1alpha1.ReasonWaitingForHost, "requesting the new guest")
	}
}

// standbyFailure returns why a Standby guest must not take over, or "" if it still can.
func (s step) standbyFailure(r *result) string {
	next := r.replacement
	lost := result{live: next}.condition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse)
	switch {
	case notice(next) != nil:
		return notice(next).Message
	case lost != nil && (roleOf(r.live) == v1alpha1.DataFenced || min(s.Now.Sub(lost.LastTransitionTime.Time), s.Now.Sub(s.AwakeSince)) >= replaceAfter):
		return "it does not answer SSH"
	}
	return replacementFailure(next)
}

// prepareMove advances a move whose new guest is Standby.
func (s step) prepareMove(r *result) {
	old, next := r.live, r.replacement
	from := dataOf(old)
	// A rollback must work after a declared directory was deleted, although no backup succeeds then.
	problem := result{live: old}.condition(v1alpha1.ConditionBackedUp, metav1.ConditionFalse)
	waived := s.needsRollback(old) && problem != nil && problem.Reason == v1alpha1.ReasonPathMissing
	switch {
	case next.Status.Receipt == nil:
		r.move = moveAt(v1alpha1.ReasonWaitingForHost, "waiting for the new guest"+progressOf(next))
	case stopped(old) || stopped(next) || s.Deployment.contract(s.name).PowerState == v1alpha1.PowerStopped:
		r.move = blockedMove(messageStartFirst)
	case roleOf(old) == v1alpha1.DataFenced && (from.FinalBackup != "" || waived && from.FenceID != ""):
		promoted := r.edit(next)
		if promoted.Spec.DataRole = v1alpha1.DataActive; from.FinalBackup != "" {
			promoted.Spec.Backup.Predecessor = old.Name
		}
		r.move = moveAt(v1alpha1.ReasonRestoring, "the new guest restores the last changes")
	case roleOf(old) == v1alpha1.DataFenced:
		r.move = moveAt(v1alpha1.ReasonFinalBackup, "the old guest is fenced, and the move waits for its final backup"+dataProblem(old, v1alpha1.ConditionBackedUp))
	case from.ObservedRequest != string(next.UID) && !waived:
		r.edit(old).Spec.Backup.Request = string(next.UID)
		r.move = moveAt(v1alpha1.ReasonCopyingData, "waiting for a backup of the old guest"+dataProblem(old, v1alpha1.ConditionBackedUp))
	case !s.caughtUp(old, next) || (result{live: next}).unreachable():
		r.move = moveAt(v1alpha1.ReasonCopyingData, "the old guest serves while the new guest restores a backup"+dataProblem(next, v1alpha1.ConditionRestored))
	default:
		s.fence(r)
	}
}

// catchUp corrects the roles in a store that was restored from a backup. The Standby guest has
// already claimed the repository.
func (s step) catchUp(r *result) {
	if roleOf(r.live) == v1alpha1.DataActive {
		s.fence(r)
		return
	}
	r.edit(r.replacement).Spec.DataRole = v1alpha1.DataActive
	r.move = moveAt(v1alpha1.ReasonStarting, "the new guest has the data")
}

// pausedMessage explains why no role may change at present.
func (s step) pausedMessage() string {
	return cmp.Or(s.Gate.Message, "the store and the repository disagree")
}

// fence starts the downtime of a move.
func (step) fence(r *result) {
	spec := &r.edit(r.live).Spec
	spec.DataRole, spec.Backup.Predecessor = v1alpha1.DataFenced, ""
	r.move = moveAt(v1alpha1.ReasonFinalBackup, "the old guest is fenced, and the move waits for its final backup")
}

// caughtUp reports whether a Standby guest has restored a recent backup, or the backup that
// data.from names. The downtime then covers only the last changes.
func (s step) caughtUp(old, next *v1alpha1.ComputeContract) bool {
	restored, backups := dataOf(next).Restored, dataOf(old).Backups
	return restored != "" && (s.needsRollback(old) || restored == newest(backups).ID ||
		slices.ContainsFunc(backups, func(b v1alpha1.Backup) bool { return b.ID == restored && next.CreationTimestamp.Before(&b.Time) }))
}

// abandonMove handles a new guest that can no longer take over and whose writes need no protection.
// The old guest continues before the new guest's entry is superseded.
func (s step) abandonMove(r *result) {
	next := r.replacement
	switch {
	case !departing(r.live) && s.resume(r):
	case s.paused:
		r.move = blockedMove(s.pausedMessage())
	case s.aborting() || roleOf(next) != v1alpha1.DataStandby || !s.wantsMove(r) || Finished(next) && s.due(next):
		r.other.Superseded = true
		r.acts = append(r.acts, s.retire(next)...)
	default:
		if r.replacementFailure = s.standbyFailure(r); r.replacementFailure == "" {
			r.replacementFailure = "it is being released"
		}
		r.move = &moveState{reason: v1alpha1.ReasonMoveFailed, message: "the old guest keeps serving, and the move is retried within 10 minutes; the new guest failed: " + r.replacementFailure}
	}
}

// finishMove handles a move whose new guest has been Active. If that guest fails, both guests are
// kept, because each may have data that the other lacks.
func (s step) finishMove(r *result) {
	old, next := r.live, r.replacement
	why := replacementFailure(next)
	if c := meta.FindStatusCondition(next.Status.Conditions, v1alpha1.ConditionConfigured); !Finished(next) && c != nil && c.Reason == v1alpha1.ReasonSecretMissing {
		why = "" // The user data is delivered as soon as the Secret exists.
	}
	switch {
	case silenced(next) && (s.aborting() || roleOf(old) == v1alpha1.DataActive):
		s.abandonMove(r)
	case s.aborting():
		spec := &r.edit(next).Spec
		spec.DataRole, spec.Release = v1alpha1.DataFenced, true
		r.move = abortingMove()
	case roleOf(old) == v1alpha1.DataActive:
		s.fence(r) // Someone has edited a role by hand.
	case why != "" || departing(next) || roleOf(next) == v1alpha1.DataFenced:
		if !Finished(next) {
			r.edit(next).Spec.DataRole = v1alpha1.DataFenced
		}
		r.move = failedMove(why)
	case dataOf(next).Generation == 0:
		r.move = moveAt(v1alpha1.ReasonRestoring, "the new guest restores the last changes"+dataProblem(next, v1alpha1.ConditionRestored))
	case s.paused:
		r.move = blockedMove(s.pausedMessage() + "; the old guest is released afterwards")
	default:
		r.move = moveAt(v1alpha1.ReasonStarting, "waiting for the user data of the new guest"+dataProblem(next, v1alpha1.ConditionConfigured))
	}
}

// resume makes the old guest Active again. The caller has seen that the new guest can add no
// backups. After an abort, the same write records that the move must not restart. The result is
// false if the old guest requires no change.
func (s step) resume(r *result) bool {
	old := r.edit(r.live)
	if roleOf(old) != "" {
		old.Spec.DataRole = v1alpha1.DataActive
	}
	if s.aborting() {
		old.Annotations[v1alpha1.AnnotationAbortedMove] = s.abortedKey(r)
	}
	if old.Spec.DataRole == r.live.Spec.DataRole && maps.Equal(old.Annotations, r.live.Annotations) {
		return false
	}
	r.move = abortingMove()
	return true
}

// abortedKey returns the moveKey of the move that is being aborted.
func (s step) abortedKey(r *result) string {
	c := s.Deployment.contract(s.name)
	requested, data := fingerprint(contractSpec(s.Deployment, c)), c.Data
	if next := r.replacement; next != nil && !current(s.Deployment, c, next) {
		requested = next.Annotations[v1alpha1.AnnotationRequested] // A later edit starts another move.
	}
	if next := r.replacement; next != nil {
		data = next.Spec.Data
	}
	return moveKey(requested, data, notice(r.live) != nil)
}
