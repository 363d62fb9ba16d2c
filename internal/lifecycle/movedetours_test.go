package lifecycle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// stoppedWorld returns a world whose guest the user has stopped.
func stoppedWorld(t *testing.T, outcome v1alpha1.StopOutcome) *dataWorld {
	w := servingWorld(t)
	w.contract().PowerState = v1alpha1.PowerStopped
	w.settle()
	cc := w.guests[0]
	cc.Status.Attempt = &v1alpha1.ContractAttempt{Power: new(cc.Spec.Power()), StopOutcome: outcome}
	if outcome == v1alpha1.StopBackedUp {
		cc.Status.Data.StopBackup = &v1alpha1.StopBackup{ID: w.backUp(cc, v1alpha1.BackupManual), Settings: compute.BackupSettings(cc)}
	}
	w.set(cc, v1alpha1.ConditionGuestStopped, metav1.ConditionTrue, v1alpha1.ReasonStopped)
	return w
}

func TestStoppedGuestWithoutItsLastWriteBlocksAMove(t *testing.T) {
	for _, outcome := range []v1alpha1.StopOutcome{"", v1alpha1.StopNotBackedUp} {
		w := stoppedWorld(t, outcome)
		w.edit("larger")
		w.expect("guests: Active; move: MoveBlocked")
		w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveBlocked, "kubectl infra start")
	}
}

func TestSuccessorOfAStoppedGuestRunsUntilItWorks(t *testing.T) {
	w := stoppedWorld(t, v1alpha1.StopBackedUp)
	w.edit("larger")
	w.expect(moveStates[waitingForHost])
	old, next := w.guests[0], w.guests[1]
	w.place(next, hostB)
	w.settle()
	next.Status.Data.Restored = next.Spec.Backup.Latest
	w.expect(moveStates[finalBackup])
	old.Status.Data.FenceID, old.Status.Data.FinalBackup = compute.FenceOfStop, compute.StopBackup(old)
	w.expect(moveStates[restoring])
	w.claim(next)
	w.expect(moveStates[starting])
	require.Empty(t, next.Spec.PowerState)

	w.configure(next, metav1.ConditionTrue)
	require.Nil(t, w.d.Serving("front", func(string) []*v1alpha1.ComputeContract { return w.guests }))
	w.expect("guests: released Fenced, Active; move: ReleasingOldGuest")
	old.Status.Phase = v1alpha1.ComputeReleased
	w.expect("guests: deleted, Active")
	require.Equal(t, []v1alpha1.PowerState{v1alpha1.PowerStopped, v1alpha1.PowerStopped}, []v1alpha1.PowerState{old.Spec.PowerState, next.Spec.PowerState})
	require.Empty(t, w.d.Status.Losses)
}

func TestGuestThatRunsForItsBackupDoesNotServe(t *testing.T) {
	w := servingWorld(t)
	cc := w.guests[0]
	cc.Status.Endpoint, cc.Status.SSHHostKeys, cc.Status.Attempt = "guest.test:22", []string{"key"}, &v1alpha1.ContractAttempt{}
	named := func(string) []*v1alpha1.ComputeContract { return w.guests }
	require.Same(t, cc, w.d.Serving("front", named))
	cc.Status.Attempt.BackupStart = &v1alpha1.BackupStart{}
	require.Nil(t, w.d.Serving("front", named))
}

func TestMoveWaitsForMountsThatMayBeUnsaved(t *testing.T) {
	for text, report := range map[string]func(*v1alpha1.GuestDataStatus){
		`"/uploads"`:     func(d *v1alpha1.GuestDataStatus) { d.UnsavedMounts = []string{"/uploads"} },
		"has not listed": func(d *v1alpha1.GuestDataStatus) { d.MountsUnknown = true },
	} {
		w := servingWorld(t)
		w.edit("larger")
		old, next := w.moveUntil(copyingData)
		report(old.Status.Data)
		next.Status.Data.Restored = next.Spec.Backup.Latest
		w.now = w.now.Add(time.Hour)
		w.expect("guests: Active, Standby; move: MoveBlocked")
		w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveBlocked, text)
		old.Annotations[v1alpha1.AnnotationForceMove] = string(next.UID)
		w.expect(moveStates[finalBackup])
	}
}

func TestEditEndsAFailedMoveAfterABackupOfTheNewGuest(t *testing.T) {
	for edit, want := range map[string]string{
		"vm":        "guests: Active, deleted",
		"corrected": "guests: Active, deleted, Standby; move: WaitingForHost",
	} {
		t.Run(edit, func(t *testing.T) {
			w := servingWorld(t)
			w.edit("broken")
			old, next := w.moveUntil(starting)
			next.Status.Attempt = &v1alpha1.ContractAttempt{RFP: v1alpha1.RecordReference{URI: "at://did:plc:us/rfp/failed"}}
			w.configure(next, metav1.ConditionFalse)
			w.set(next, v1alpha1.ConditionConfigured, metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed)
			w.expect("guests: Fenced, Fenced; move: MoveFailed")

			w.edit(edit)
			w.now = w.now.Add(time.Hour)
			w.expect("guests: Fenced, Fenced; move: Aborting") // The host keeps the disk, which is no substitute.
			saved := w.backUp(next, v1alpha1.BackupFinal)
			next.Status.Data.FenceID, next.Status.Data.FinalBackup = "f", saved
			w.settle()
			next.Status.Data.Finished = true
			w.expect("guests: Active, released Fenced")
			next.Status.Phase, old.Status.Data.FenceID, old.Status.Data.FinalBackup = v1alpha1.ComputeReleased, "", ""
			w.claim(old)
			w.expect(want)
			require.Equal(t, edit, w.contract().VMName)
			require.Len(t, w.d.Status.Losses, 1)
			require.Equal(t, saved, w.d.Status.Losses[0].Backup)
		})
	}
}

func TestEditDoesNotEndAMoveWhoseChecksFail(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	old, next := w.moveUntil(starting)
	next.Spec.Checks = []v1alpha1.Check{{TCPSocket: &v1alpha1.TCPSocketCheck{Port: 80}}}
	next.Status.ChecksDigest = compute.ChecksDigest(&next.Spec)
	w.configure(next, metav1.ConditionTrue)
	w.set(next, v1alpha1.ConditionHealthy, metav1.ConditionFalse, v1alpha1.ReasonCheckFailed)
	w.edit("vm")
	w.now = w.now.Add(time.Hour)
	w.settle()
	require.Equal(t, []v1alpha1.DataRole{v1alpha1.DataFenced, v1alpha1.DataActive}, []v1alpha1.DataRole{old.Spec.DataRole, next.Spec.DataRole})
}

func TestSuccessorOfAGuestThatHasEndedFirstCanBeStopped(t *testing.T) {
	for name, change := range map[string]func(*dataWorld){
		"its user data fails": func(w *dataWorld) { w.configure(w.guests[0], metav1.ConditionFalse) },
		"it is started and stopped": func(w *dataWorld) {
			w.contract().PowerState = v1alpha1.PowerRunning
			w.settle()
			w.contract().PowerState = v1alpha1.PowerStopped
		},
	} {
		w := servingWorld(t)
		w.configure(w.guests[0], metav1.ConditionUnknown)
		w.contract().PowerState, w.d.Status.Data[0].Previous = v1alpha1.PowerStopped, &v1alpha1.PreviousGuest{Stopped: true}
		w.settle()
		require.Empty(t, w.guests[0].Spec.PowerState, name)
		change(w)
		w.settle()
		require.Equal(t, v1alpha1.PowerStopped, w.guests[0].Spec.PowerState, name)
	}
}

func TestBlockedMoveDoesNotRecommendABackupOfAStoppedGuest(t *testing.T) {
	w := stoppedWorld(t, v1alpha1.StopBackedUp)
	w.guests[0].Status.Data.MountsUnknown = true
	w.edit("larger")
	w.settle()
	w.place(w.guests[1], hostB)
	w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveBlocked, "run `kubectl infra start web front`")
}
