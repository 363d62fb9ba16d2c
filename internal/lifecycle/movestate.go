package lifecycle

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// moveState is the situation of a move. It is not stored, but derived from the two ComputeContracts.
// A state that waits has the name of its reason in the status.
type moveState int

// A move that succeeds passes these states in order. The comments give the roles of the old and the new guest.
const (
	moveRequesting     moveState = iota // Active, none
	moveWaitingForHost                  // Active, Standby
	moveBackingUp                       // Active, Standby
	moveCopyingData                     // Active, Standby
	moveFencing                         // Active, Standby: the downtime starts
	moveFinalBackup                     // Fenced, Standby
	movePromoting                       // Fenced, Standby
	moveRestoring                       // Fenced, Active
	moveStarting                        // Fenced, Active: see moveCompletes

	// If the old guest ends first, these states follow moveFinalBackup. See stopfirst.go.
	moveReadingBack
	moveEndingFirst

	// These states delay a move.
	moveHostFull       // No host has room for a second guest.
	movePathMissing    // The old guest lacks a declared path.
	moveMountsUnsaved  // The old guest's Compose project mounts files outside the declared paths.
	moveHalting        // The old guest of a rollback has no fence, so its host stops it.
	moveRollbackUnsafe // Nothing would keep the last writes of the old guest.
	moveNameTaken      // Another object has the name of the new ComputeContract.
	movePowerChanging  // The old guest is about to stop or to start.
	moveGuestStopped   // A guest is off, and cannot transfer its data.
	movePaused         // The deployment is on hold, or its awards are unchecked.
	moveOldGuestEnding // The new guest takes over when the old one has ended.
	moveCatchingUp     // The store was restored, and the Standby guest has already claimed the data.

	// In these states, each guest may have data that the other lacks. Only an abort ends them.
	moveFailed
	moveGuestDeleted

	// These states undo a move, in this order.
	moveSavingFailed   // An edit has superseded a failed move, whose new guest needs a final backup.
	moveSuperseded     // That guest has its backup, so the controller aborts the move.
	moveSavingNewGuest // The new guest needs a final backup, because its host keeps no disk.
	moveAbortUnsafe    // That backup has failed.
	moveAborting       // The new guest is released.
	moveAwaitingEnd    // The new guest may still serve.
	moveResuming       // The new guest can add no backups, so the old guest becomes Active.
	moveRetrying       // The new guest has failed, and is kept until the next attempt is due.
	moveAbandoned      // The new ComputeContract is deleted.
	moveDropped        // The entry has no ComputeContract, and is removed.
)

// moveState returns the state of the contract's move. It changes nothing.
func (s step) moveState(r *result) moveState {
	switch next := r.replacement; {
	case next == nil:
		return s.stateWithoutGuest(r)
	case compute.Role(next) != v1alpha1.DataStandby:
		return s.stateAfterPromotion(r)
	case s.freesSlot(r):
		return s.stateOfTransfer(r)
	case compute.Departing(next):
		return s.stateOfUndo(r)
	}
	return s.stateWithStandby(r)
}

// stateWithoutGuest applies if the new ComputeContract was deleted or has not been created.
func (s step) stateWithoutGuest(r *result) moveState {
	deleted := r.replacementEntry.UID != ""
	mayServe := deleted && compute.Role(r.current) == v1alpha1.DataFenced
	switch {
	case mayServe && s.aborting() && !r.forced():
		return moveAwaitingEnd
	case s.aborting() && !s.resumed(r):
		return moveResuming
	case mayServe:
		return moveGuestDeleted
	case s.paused:
		return movePaused
	case deleted || s.aborting():
		return moveDropped
	case !s.wantsMove(r) || s.Deployment.withheld(s.name):
		return moveDropped
	case s.replacement != nil:
		return moveNameTaken
	}
	return moveRequesting
}

// stateWithStandby applies while the new guest has accepted no writes.
func (s step) stateWithStandby(r *result) moveState {
	old, next := r.current, r.replacement
	overtaken := compute.Data(next).Generation > compute.Data(old).Generation
	switch {
	case s.aborting():
		return moveAborting
	case s.paused:
		return movePaused
	case compute.Departing(old):
		return moveOldGuestEnding
	case overtaken && compute.Role(old) == v1alpha1.DataActive:
		return moveFencing
	case overtaken:
		return moveCatchingUp
	case !s.wantsMove(r) || s.standbyFailure(r) != "":
		return moveAborting
	case next.Status.Receipt == nil:
		return s.stateWithoutHost(r)
	}
	return s.stateOfTransfer(r)
}

// stateOfTransfer applies while the new guest is Standby, and either exists or waits for the old guest's slot.
func (s step) stateOfTransfer(r *result) moveState {
	old, next := r.current, r.replacement
	rollsBack := s.needsRollback(old) // A rollback does not depend on the old guest.
	switch power := s.powerForMove(old); {
	case compute.Stopped(next), power == powerBlocks && (!rollsBack || s.wantsStop()):
		return moveGuestStopped
	case power == powerChanges && (!rollsBack || s.wantsStop()):
		return movePowerChanging
	case compute.Role(old) == v1alpha1.DataFenced:
		return s.stateOfHandover(r)
	case rollsBack:
	case power == powerOn && compute.Data(old).ObservedRequest != string(next.UID):
		return moveBackingUp
	case compute.LastWriteOf(old) != compute.WriteOnDisk: // Otherwise the final backup tells what the guest has.
		if state, omits := r.omittedFiles(); omits {
			return state
		}
	}
	if next.Status.Receipt != nil && (!s.caughtUp(old, next) || compute.Unreachable(next)) {
		return moveCopyingData
	}
	return moveFencing
}

// omittedFiles returns the state in which a move waits because it could leave files behind. An evacuation never waits for that.
func (r *result) omittedFiles() (state moveState, omits bool) {
	switch old := r.current; {
	case compute.Notice(old) != nil:
	case len(compute.Data(old).MissingPaths) > 0:
		return movePathMissing, true
	case compute.OmitsMounts(old) && !r.forced():
		return moveMountsUnsaved, true
	}
	return 0, false
}

// stateOfHandover applies while the old guest is Fenced and the new one is Standby.
func (s step) stateOfHandover(r *result) moveState {
	old, data := r.current, compute.Data(r.current)
	switch {
	case data.FinalBackup != "" && compute.LastWriteOf(old) == compute.WriteBackedUp:
		if state, omits := r.omittedFiles(); omits && old.Status.Attempt.BackupStart != nil && !s.needsRollback(old) {
			return state
		}
	case !data.FinalBackupFailed || !s.needsRollback(old):
		return moveFinalBackup
	case r.forced():
	case !compute.WritesKept(old):
		return moveRollbackUnsafe
	case !compute.Silent(old):
		return moveHalting
	}
	switch {
	case !compute.StopFirstRequested(r.current, r.replacement) && !s.sharesPorts(r):
		return movePromoting
	case !data.Verified:
		return moveReadingBack
	}
	return moveEndingFirst
}

// stateAfterPromotion applies once the new guest has been Active.
func (s step) stateAfterPromotion(r *result) moveState {
	next := r.replacement
	oldIsActive := compute.Role(r.current) == v1alpha1.DataActive
	switch {
	case !compute.MayBackUp(next) && (s.aborting() || oldIsActive):
		return s.stateOfUndo(r)
	case s.aborting():
		return stateOfAbort(r)
	case oldIsActive:
		return moveFencing // Someone has edited a role by hand.
	case s.supersedesFailedMove(r) && (Finished(next) || compute.LastWriteOf(next) == compute.WriteBackedUp):
		return moveSuperseded
	case s.supersedesFailedMove(r):
		return moveSavingFailed
	case promotedFailure(next) != "" || compute.Departing(next) || compute.Role(next) == v1alpha1.DataFenced:
		return moveFailed
	case !compute.Claimed(next):
		return moveRestoring
	case s.paused:
		return movePaused
	}
	return moveStarting
}

// supersedesFailedMove reports whether the user data of the new guest has failed, and an edit asks for another guest than that one.
func (s step) supersedesFailedMove(r *result) bool {
	c, next := s.Deployment.contract(s.name), r.replacement
	if compute.Reason(next, v1alpha1.ConditionConfigured) != v1alpha1.ReasonUserDataFailed || s.paused {
		return false
	}
	sameGuest := next.Annotations[v1alpha1.AnnotationRequested] == fingerprint(contractSpec(s.Deployment, c))
	sameData := c.Data != nil && slices.Equal(c.Data.Paths, next.Spec.Data.Paths) && c.Data.RestoreKey() == next.Spec.Data.RestoreKey()
	return (!sameGuest || !sameData) && !s.wantsMove(r)
}

// stateOfAbort applies while the new guest of an aborted move can still be backed up.
func stateOfAbort(r *result) moveState {
	switch next := r.replacement; {
	case compute.WritesKept(next) || compute.Departing(next) || r.forced():
		return moveAborting
	case compute.Data(next).FinalBackupFailed:
		return moveAbortUnsafe
	}
	return moveSavingNewGuest
}

// forced reports whether a user has accepted that both guests may serve, and that writes may be lost.
func (r *result) forced() bool { return compute.MoveForced(r.current, r.replacementEntry.UID) }

// stateOfUndo applies if the new guest can no longer take over, and its writes need no protection.
// The old guest continues before the new guest's entry is superseded.
func (s step) stateOfUndo(r *result) moveState {
	next := r.replacement
	resumes := !compute.Departing(r.current) && !s.resumed(r)
	switch {
	case resumes && !compute.Silent(next) && !r.forced():
		return moveAwaitingEnd
	case resumes:
		return moveResuming
	case s.paused:
		return movePaused
	case s.aborting() || compute.Role(next) != v1alpha1.DataStandby || !s.wantsMove(r):
		return moveAbandoned
	case Finished(next) && s.due(next):
		return moveAbandoned
	}
	return moveRetrying
}

// stopped reports whether a guest of the contract is switched off or is about to be switched off.
func (s step) stopped(cc *v1alpha1.ComputeContract) bool {
	return compute.StoppedOrStopping(cc) || s.wantsStop()
}

// standbyFailure returns why a Standby guest must not take over, or "" if it still can.
func (s step) standbyFailure(r *result) string {
	next := r.replacement
	lost := compute.Condition(next, v1alpha1.ConditionGuestReachable, metav1.ConditionFalse)
	switch {
	case compute.Notice(next) != nil:
		return compute.Notice(next).Message
	case lost != nil && (compute.Role(r.current) == v1alpha1.DataFenced || s.hasLasted(lost, replaceAfter)):
		return "it does not answer SSH"
	}
	return replacementFailure(next)
}

// promotedFailure returns why a guest that has been Active can never take over, or "" if it still can.
func promotedFailure(next *v1alpha1.ComputeContract) string {
	if !Finished(next) && compute.Reason(next, v1alpha1.ConditionConfigured) == v1alpha1.ReasonSecretMissing {
		return "" // The user data is delivered as soon as the Secret exists.
	}
	return replacementFailure(next)
}

// caughtUp reports whether a Standby guest has restored a recent backup, or the backup that
// data.from names. The downtime then covers only the last changes.
func (s step) caughtUp(old, next *v1alpha1.ComputeContract) bool {
	restored, backups := compute.Data(next).Restored, compute.Data(old).Backups
	if restored == "" {
		return false
	}
	recent := func(b v1alpha1.Backup) bool { return b.ID == restored && next.CreationTimestamp.Before(&b.Time) }
	return s.needsRollback(old) || restored == newest(backups).ID || slices.ContainsFunc(backups, recent)
}
