package lifecycle

import (
	"cmp"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// moveSteps numbers the steps of a move for users.
var moveSteps = map[string]int{
	v1alpha1.ReasonWaitingForHost: 1, v1alpha1.ReasonCopyingData: 1, v1alpha1.ReasonFinalBackup: 2,
	v1alpha1.ReasonRestoring: 3, v1alpha1.ReasonStarting: 4, v1alpha1.ReasonReleasingOldGuest: 5,
}

// moveReport describes the move of one contract.
type moveReport struct {
	// proceeds is false if the move waits for a user.
	proceeds bool
	// stuck is true if the move is retried, but its current step keeps failing.
	stuck bool
	// state is set if the move has an entry in status.replacements.
	state           moveState
	reason, message string
}

func moveAt(reason, message string) *moveReport {
	return &moveReport{proceeds: true, reason: reason, message: fmt.Sprintf("step %d of 5: %s", moveSteps[reason], message)}
}

func blockedMove(message string) *moveReport {
	return &moveReport{reason: v1alpha1.ReasonMoveBlocked, message: message}
}

func (s step) failedMove(next *v1alpha1.ComputeContract, why string) *moveReport {
	var edit string
	if next != nil && compute.Reason(next, v1alpha1.ConditionConfigured) == v1alpha1.ReasonUserDataFailed {
		edit = "correct or revert the contract, or "
	}
	return &moveReport{reason: v1alpha1.ReasonMoveFailed, message: "both guests are kept and neither serves; " + edit + "run " + s.command("move", "--abort") +
		" to continue with the old guest, which lacks the new guest's writes. The new guest failed: " + cmp.Or(why, "it was fenced or released")}
}

// command returns a command of the plugin for the step's guest, which a user can paste.
func (s step) command(verb string, flags ...string) string {
	name := s.Deployment.Name
	if s.Deployment.Kind != KindInfra {
		name = v1alpha1.ShortNameEphemeralInfra + "/" + name
	}
	return "`" + strings.Join(append([]string{"kubectl infra", verb, name, s.name}, flags...), " ") + "`"
}

const messagePowerChanges = "waiting until the old guest has stopped or started"

func (s step) blockedByStop(old *v1alpha1.ComputeContract) *moveReport {
	var cause string
	if failure := compute.DataFailure(old.Status.Conditions, v1alpha1.ConditionBackedUp); failure != nil && failure.Reason != v1alpha1.ReasonStopped {
		cause = "; the last backup has failed: " + failure.Message
	}
	return blockedMove("a stopped guest cannot be backed up; run " + s.command("start") + " to let the move proceed" + cause)
}

func (s step) blockedByMounts(old *v1alpha1.ComputeContract) *moveReport {
	force := "to move without such files, run " + s.command("move", "--force")
	if mounts := compute.Data(old).UnsavedMounts; len(mounts) > 0 {
		return blockedMove(fmt.Sprintf("the move would lose the files in %.500q, which are not backed up; add their directories to data.paths; %s", strings.Join(mounts, ", "), force))
	}
	return blockedMove("the old guest has not listed its mounts, so it may have files that are not backed up; to ask again, run " + s.commandForNewBackup(old) + "; " + force)
}

// commandForNewBackup returns the next step toward another backup of the old guest of a move.
func (s step) commandForNewBackup(old *v1alpha1.ComputeContract) string {
	switch {
	case compute.Role(old) == v1alpha1.DataFenced:
		return s.command("move", "--abort") + ", start the guest, and repeat the move"
	case compute.Stopped(old):
		return s.command("start")
	}
	return s.command("backup")
}

// describeMove returns what the status shows for a state. It returns nil if there is no move to show.
func (s step) describeMove(r *result, state moveState) *moveReport {
	const fenced, restoring = "the old guest is fenced, and the move waits for its final backup", "the new guest restores the last changes"
	old, next := r.current, r.replacement
	switch state {
	case moveRequesting:
		return moveAt(v1alpha1.ReasonWaitingForHost, "requesting the new guest")
	case moveWaitingForHost:
		return moveAt(v1alpha1.ReasonWaitingForHost, "waiting for the new guest"+progressOf(next))
	case moveBackingUp:
		return moveAt(v1alpha1.ReasonCopyingData, "waiting for a backup of the old guest"+dataProblem(old, v1alpha1.ConditionBackedUp))
	case moveCopyingData:
		return moveAt(v1alpha1.ReasonCopyingData, "the old guest serves while the new guest restores a backup"+dataProblem(next, v1alpha1.ConditionRestored))
	case moveFencing:
		return moveAt(v1alpha1.ReasonFinalBackup, fenced)
	case moveFinalBackup:
		if compute.StartsForBackup(old) {
			return moveAt(v1alpha1.ReasonFinalBackup, "the move waits for the old guest, which was off; "+compute.MessageBackupStart)
		}
		return moveAt(v1alpha1.ReasonFinalBackup, fenced+dataProblem(old, v1alpha1.ConditionBackedUp))
	case moveOldGuestEnding:
		return moveAt(v1alpha1.ReasonFinalBackup, "waiting for the release of the old guest")
	case movePromoting:
		return moveAt(v1alpha1.ReasonRestoring, restoring)
	case moveRestoring:
		return moveAt(v1alpha1.ReasonRestoring, restoring+dataProblem(next, v1alpha1.ConditionRestored))
	case moveCatchingUp:
		return moveAt(v1alpha1.ReasonStarting, "the new guest has the data")
	case moveStarting:
		if unmet := s.unmetChecks(next); unmet != nil && compute.Configured(next) {
			return moveAt(v1alpha1.ReasonStarting, "waiting for the checks of the new guest ("+s.command("move", "--abort")+" returns to the old one): "+unmet.Message)
		}
		return moveAt(v1alpha1.ReasonStarting, "waiting for the user data of the new guest"+dataProblem(next, v1alpha1.ConditionConfigured))
	case moveReadingBack, moveEndingFirst:
		return moveAt(v1alpha1.ReasonFinalBackup, "the final backup is read back, because the old guest ends first"+dataProblem(old, v1alpha1.ConditionBackedUp))
	}
	return s.describeDetour(r, state)
}

// describeDetour is like describeMove, for the states that delay or undo a move.
func (s step) describeDetour(r *result, state moveState) *moveReport {
	old, next := r.current, r.replacement
	switch state {
	case moveHostFull:
		return moveAt(v1alpha1.ReasonWaitingForHost, "no host has bid for a second guest; if the host is full, "+s.command("move", "--stop-first")+" ends the old guest first"+progressOf(next))
	case movePathMissing:
		return blockedMove(fmt.Sprintf("the old guest does not have %.300q, so the directory that you meant may not move; correct data.paths, or create the directory and run %s",
			strings.Join(compute.Data(old).MissingPaths, ", "), s.commandForNewBackup(old)))
	case moveMountsUnsaved:
		return s.blockedByMounts(old)
	case movePowerChanging:
		return moveAt(v1alpha1.ReasonCopyingData, messagePowerChanges)
	case moveSavingFailed:
		return &moveReport{proceeds: true, reason: v1alpha1.ReasonAborting, message: "the edit aborts the failed move after a final backup of the new guest; " +
			"to abort without waiting for it, run " + s.command("move", "--abort") + dataProblem(next, v1alpha1.ConditionBackedUp)}
	case moveHalting:
		return moveAt(v1alpha1.ReasonFinalBackup, "the old guest did not stop its processes, so its host is asked to stop it; to continue although it may still serve, run "+s.command("move", "--force"))
	case moveRollbackUnsafe:
		return blockedMove("the old guest has no final backup, and its host keeps no disk; to discard its last changes, run " + s.command("move", "--force") + "; to keep the guest, use --abort" +
			dataProblem(old, v1alpha1.ConditionBackedUp))
	case moveAbortUnsafe:
		return blockedMove("the new guest has no final backup, and its host keeps no disk; to discard its writes, run " + s.command("move", "--abort", "--force") + dataProblem(next, v1alpha1.ConditionBackedUp))
	case moveAwaitingEnd:
		return &moveReport{proceeds: next != nil && !Finished(next), reason: v1alpha1.ReasonAborting,
			message: "the old guest stays fenced until the end of the new guest is confirmed; to continue although both may serve, run " + s.command("move", "--abort", "--force")}
	case moveGuestStopped:
		return s.blockedByStop(old)
	case movePaused:
		return blockedMove(s.pausedMessage() + s.afterPause(next))
	case moveFailed:
		return s.failedMove(next, promotedFailure(next))
	case moveGuestDeleted:
		return s.failedMove(next, "its ComputeContract was deleted, so the abort requires --force")
	case moveSuperseded, moveSavingNewGuest, moveAborting, moveResuming:
		return &moveReport{proceeds: true, reason: v1alpha1.ReasonAborting, message: "the new guest is being stopped, and the old guest continues after that"}
	case moveRetrying:
		return &moveReport{reason: v1alpha1.ReasonMoveFailed, message: "the old guest keeps serving, and the move is retried within 10 minutes; the new guest failed: " + r.replacementFailure}
	}
	return nil
}

// stuck reports whether the guest for which a state waits reports a failure.
func stuck(r *result, state moveState) bool {
	old, next := r.current, r.replacement
	switch state {
	case moveWaitingForHost, moveCopyingData, moveRestoring:
		return compute.NobodyCanBid(next) || compute.FindsNoBid(next) || compute.DataFailure(next.Status.Conditions, v1alpha1.ConditionRestored) != nil
	case moveStarting:
		return compute.Condition(next, v1alpha1.ConditionHealthy, metav1.ConditionFalse) != nil
	case moveBackingUp, moveFinalBackup, moveReadingBack:
		return backupFails(old)
	case moveSavingFailed:
		return backupFails(next) || compute.Stopped(next) && !compute.StartsForBackup(next)
	}
	return false
}

func backupFails(cc *v1alpha1.ComputeContract) bool {
	failure := compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionBackedUp)
	return compute.Unreachable(cc) || failure != nil && failure.Reason != v1alpha1.ReasonOverdue
}

// pausedMessage explains why no role may change at present.
func (s step) pausedMessage() string {
	return cmp.Or(s.Gate.Message, "the store and the repository disagree")
}

// afterPause describes how a paused move continues, in the form "; text".
func (s step) afterPause(next *v1alpha1.ComputeContract) string {
	switch {
	case next == nil || compute.Departing(next):
		return ""
	case compute.Role(next) == v1alpha1.DataStandby:
		return "; the move continues afterwards, unless you run " + s.command("move", "--abort")
	}
	return "; the old guest is released afterwards"
}
