package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// blockedByFullHost returns a world in which the new guest of a resize has no bid.
func blockedByFullHost(t *testing.T) (w *dataWorld, old, next *v1alpha1.ComputeContract) {
	w = servingWorld(t)
	w.edit("larger")
	old, next = w.moveUntil(waitingForHost)
	next.Status.Attempt = &v1alpha1.ContractAttempt{MayBeFull: true}
	w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionTrue, v1alpha1.ReasonWaitingForHost, "--stop-first")
	return w, old, next
}

func (w *dataWorld) fenceForStopFirst(old, next *v1alpha1.ComputeContract) {
	w.t.Helper()
	old.Annotations[v1alpha1.AnnotationStopFirst] = string(next.UID)
	w.expect(moveStates[backingUp])
	w.backUp(old, v1alpha1.BackupScheduled)
	w.expect(moveStates[finalBackup])
	old.Status.Data.FenceID, old.Status.Data.FinalBackup = "f", w.backUp(old, v1alpha1.BackupFinal)
	w.expect(moveStates[finalBackup])
	require.True(w.t, old.Spec.Backup.Verify)
}

func TestStopFirstEndsOldGuestAfterItsBackupWasReadBack(t *testing.T) {
	w, old, next := blockedByFullHost(t)
	w.fenceForStopFirst(old, next)
	old.Status.Data.Verified = true
	w.expect("guests: released Fenced, Standby; move: FinalBackup")
	old.Status.Phase = v1alpha1.ComputeReleased
	w.expect("guests: deleted, Active; move: Restoring")
	previous := w.d.Status.Data[0].Previous
	require.Equal(t, []string{"vm", hostA, old.Status.Data.FinalBackup}, []string{previous.VMName, previous.Host, previous.Backup})
	w.place(next, hostA)
	w.claim(next)
	w.configure(next, metav1.ConditionFalse)
	w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveFailed, "move web front --abort")
	w.configure(next, metav1.ConditionTrue)
	w.expect("guests: deleted, Active")
	require.Nil(t, w.d.Status.Data[0].Previous)
}

func TestStopFirstKeepsOldGuestIfItsSlotDoesNotHelp(t *testing.T) {
	for name, spoil := range map[string]func(w *dataWorld, old, next *v1alpha1.ComputeContract){
		"the offering does not fit": func(_ *dataWorld, _, next *v1alpha1.ComputeContract) { next.Status.Attempt.MayBeFull = false },
		"the edit is reverted":      func(w *dataWorld, _, _ *v1alpha1.ComputeContract) { w.edit("vm") },
		"a notice": func(w *dataWorld, old, _ *v1alpha1.ComputeContract) {
			w.set(old, v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
		},
	} {
		w, old, next := blockedByFullHost(t)
		w.fenceForStopFirst(old, next)
		spoil(w, old, next)
		old.Status.Data.Verified = true
		w.settle()
		require.Contains(t, w.String(), "guests: Active, ", name)
	}
}

func TestStopFirstAppliesToOneReplacement(t *testing.T) {
	w, old, _ := blockedByFullHost(t)
	old.Annotations[v1alpha1.AnnotationStopFirst] = "uid of an earlier replacement"
	w.expect(moveStates[waitingForHost])
}

func TestMissingPathBlocksMoveButNotEvacuation(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	old, _ := w.moveUntil(copyingData)
	old.Status.Data.MissingPaths = []string{"/srv/bd"}
	w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveBlocked, "/srv/bd")
	w.set(old, v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
	w.expect(moveStates[copyingData])
}

func TestAbortRequiresForceToLoseWritesOrToServeTwice(t *testing.T) {
	for name, spoil := range map[string]func(next *v1alpha1.ComputeContract){
		"neither a backup nor a kept disk": func(next *v1alpha1.ComputeContract) {
			next.Status.KeepSeconds, next.Status.Data.FinalBackupFailed = nil, true
		},
		"neither a fence nor a confirmed end": func(next *v1alpha1.ComputeContract) {
			next.Status.Phase, next.Status.Attempt = v1alpha1.ComputeReleased, &v1alpha1.ContractAttempt{EndUnconfirmed: true}
		},
	} {
		w := servingWorld(t)
		w.edit("larger")
		old, next := w.moveUntil(starting)
		spoil(next)
		old.Annotations[v1alpha1.AnnotationAbortMove] = next.Name
		w.settle()
		require.Contains(t, w.condition(v1alpha1.ConditionMoving).Message, "--abort --force", name)
		require.Contains(t, w.String(), "guests: Fenced, ", name)
		require.False(t, next.Spec.Release, name)
		old.Annotations[v1alpha1.AnnotationForceMove] = string(next.UID)
		w.settle()
		next.Status.Data.Finished = true
		w.settle()
		require.Contains(t, w.String(), "guests: Active, ", name)
	}
}

// The failed guest is not fenced, so its data may be damaged, or may have everything that it has served since a repair.
func TestEditAfterAFailedStopFirstMoveWaitsForAChoiceOfData(t *testing.T) {
	w, old, next := blockedByFullHost(t)
	w.fenceForStopFirst(old, next)
	old.Status.Data.Verified = true
	w.settle()
	old.Status.Phase = v1alpha1.ComputeReleased
	w.settle()
	w.place(next, hostA)
	w.claim(next)
	w.configure(next, metav1.ConditionFalse)
	w.set(next, v1alpha1.ConditionConfigured, metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed)

	w.edit("corrected")
	w.expect("guests: deleted, Active; move: MoveBlocked")
	good := old.Status.Data.FinalBackup
	w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveBlocked, "set data.from to "+good)
	w.contract().Data.From, next.Status.Data.PendingFrom = good, good
	w.agree()
	w.expect("guests: deleted, Active, Standby; move: WaitingForHost")
}
