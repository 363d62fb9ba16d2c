package lifecycle

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestMoveReleasesOldGuestAfterNewGuestServes(t *testing.T) {
	w := servingWorld(t)
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "AsAsked", "")
	w.edit("larger")
	old, next := w.moveUntil(starting)
	if next.Spec.Backup.Predecessor != old.Name || next.Spec.OnPowerOff != v1alpha1.PowerOffStop {
		t.Errorf("spec = %+v, want the predecessor %s and onPowerOff Stop", next.Spec, old.Name)
	}
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ConditionMoving, "step 4 of 5")
	w.configure(next, metav1.ConditionTrue)
	w.expect("guests: released Fenced, Active; move: ReleasingOldGuest")
	old.Status.Phase = v1alpha1.ComputeReleased
	w.expect("guests: deleted, Active")
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "AsAsked", "")
	w.expectCondition(v1alpha1.ConditionBackedUp, metav1.ConditionTrue, v1alpha1.ReasonBackedUp, "")
}

func TestTimeAloneNeverAdvancesMove(t *testing.T) {
	atEveryState(t, func(w *dataWorld, _, next *v1alpha1.ComputeContract, state int) {
		if state > waitingForHost {
			next.Status.Phase, next.Status.HeldAt = v1alpha1.ComputeHeld, at(0)
		}
		w.now = w.now.Add(24 * time.Hour)
		w.expect(moveStates[state])
	})
}

func TestUserDataThatKeepsRunningCompletesMove(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	_, next := w.moveUntil(starting)
	w.configure(next, metav1.ConditionUnknown)
	w.expect("guests: Fenced, Active; move: Starting")
	w.now = w.now.Add(replaceAfter)
	w.expect("guests: released Fenced, Active; move: ReleasingOldGuest")
}

func TestRevertedEditEndsMoveOnlyBeforeNewGuestIsActive(t *testing.T) {
	atEveryState(t, func(w *dataWorld, _, next *v1alpha1.ComputeContract, state int) {
		w.edit("vm")
		if state >= restoring {
			w.expect(moveStates[state])
			return
		}
		w.expect("guests: Active, released Standby")
		next.Status.Phase = v1alpha1.ComputeReleased
		w.expect("guests: Active, deleted")
	})
}

func TestSecondEditRestartsMoveOrWaitsForIt(t *testing.T) {
	atEveryState(t, func(w *dataWorld, old, next *v1alpha1.ComputeContract, state int) {
		w.edit("largest")
		if state < restoring {
			w.expect("guests: Active, released Standby")
			next.Status.Phase = v1alpha1.ComputeReleased
			w.expect("guests: Active, deleted, Standby; move: WaitingForHost")
			return
		}
		w.expect(moveStates[state])
		w.claim(next)
		w.configure(next, metav1.ConditionTrue)
		w.expect("guests: released Fenced, Active; move: ReleasingOldGuest")
		old.Status.Phase = v1alpha1.ComputeReleased
		w.expect("guests: deleted, Active, Standby; move: WaitingForHost")
	})
}

func TestAbortedMoveRestartsOnlyAfterAnEdit(t *testing.T) {
	atEveryState(t, func(w *dataWorld, old, next *v1alpha1.ComputeContract, state int) {
		old.Annotations[v1alpha1.AnnotationAbortMove] = next.Name
		if state >= restoring {
			w.expect("guests: Fenced, released Fenced; move: Aborting")
			next.Status.Data.Finished, next.Status.Data.FenceID = true, "f"
			w.expect("guests: Active, released Fenced")
			if old.Annotations[v1alpha1.AnnotationAbortMove] == "" {
				w.t.Fatal("the annotation was removed before the old guest has claimed the repository")
			}
		} else {
			w.expect("guests: Active, released Standby")
		}
		next.Status.Phase, old.Status.Data.FenceID = v1alpha1.ComputeReleased, ""
		w.now = w.now.Add(time.Hour)
		w.expect("guests: Active, deleted; move: MoveAborted")
		w.edit("largest")
		w.expect("guests: Active, deleted, Standby; move: WaitingForHost")
	})
}

func TestEndOfNewGuestKeepsOldGuest(t *testing.T) {
	for _, phase := range []v1alpha1.ComputeContractPhase{v1alpha1.ComputeFailed, v1alpha1.ComputeReleased} {
		atEveryState(t, func(w *dataWorld, old, next *v1alpha1.ComputeContract, state int) {
			next.Status.Phase, next.Status.HeldAt = phase, at(0)
			if state < restoring {
				w.expect("guests: Active, Standby; move: MoveFailed")
				w.now = w.now.Add(replaceAfter)
				w.expect("guests: Active, deleted, Standby; move: WaitingForHost")
				return
			}
			w.now = w.now.Add(time.Hour)
			w.expect("guests: Fenced, Active; move: MoveFailed")
			old.Annotations[v1alpha1.AnnotationAbortMove] = next.Name
			w.expect("guests: Active, deleted; move: MoveAborted")
		})
	}
}

func TestFailedUserDataFencesNewGuest(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	old, next := w.moveUntil(starting)
	w.configure(next, metav1.ConditionFalse)
	w.contract().RestartToken = "1"
	w.expect("guests: Fenced, Fenced; move: MoveFailed")
	w.expectCondition("Stalled", metav1.ConditionTrue, v1alpha1.ReasonMoveFailed, "move web front --abort")
	if old.Spec.RestartToken != "" {
		t.Error("the old guest is restarted, which ends its fence")
	}
	old.Status.Phase = v1alpha1.ComputeFailed
	w.expect("guests: deleted, Active")
}

func TestNewGuestTakesOverFromEndedGuest(t *testing.T) {
	atEveryState(t, func(w *dataWorld, old, _ *v1alpha1.ComputeContract, state int) {
		old.Status.Phase = v1alpha1.ComputeFailed
		w.expect("guests: deleted, Active")
		if lost := w.d.Status.Data[0].FinalBackupFailure != ""; lost != (state < restoring) {
			w.t.Errorf("status.data = %+v, want a failure only without a final backup", w.d.Status.Data)
		}
	})
}

func TestFailoverDuringMove(t *testing.T) {
	atEveryState(t, func(w *dataWorld, old, _ *v1alpha1.ComputeContract, state int) {
		w.d.Spec.ReplaceUnreachableAfterSeconds = new(int32(300))
		w.set(old, v1alpha1.ConditionGuestReachable, metav1.ConditionFalse, v1alpha1.ReasonGuestUnreachable)
		w.now = w.now.Add(time.Hour)
		if state >= restoring {
			w.expect(moveStates[state])
			return
		}
		w.expect("guests: released Fenced, Standby; move: FinalBackup")
		old.Status.Data.Finished = true
		w.expect("guests: released Fenced, Active; move: ReleasingOldGuest")
	})
}

// A user releases the contract during a move and requests it again at once. The old guest never
// continues once it was fenced.
func TestReleaseEndsBothGuestsOfMove(t *testing.T) {
	atEveryState(t, func(w *dataWorld, old, next *v1alpha1.ComputeContract, _ int) {
		w.contract().State = v1alpha1.ContractReleased
		role := old.Spec.DataRole
		if w.settle(); !old.Spec.Release || !next.Spec.Release {
			w.t.Fatalf("got %q, want two released guests", w)
		}
		w.contract().State = v1alpha1.ContractRequested
		if w.settle(); old.Spec.DataRole != role || len(w.guests) != 2 {
			w.t.Errorf("got %q, want no change before the guests have ended", w)
		}
	})
}

func TestHoldStopsMoveAndPruning(t *testing.T) {
	atEveryState(t, func(w *dataWorld, old, next *v1alpha1.ComputeContract, state int) {
		meta.SetStatusCondition(&w.d.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionOnHold, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonRepositoryRolledBack})
		w.place(next, hostB)
		old.Spec.Backup.Request = string(next.UID)
		next.Status.Data.Restored = w.backUp(old, v1alpha1.BackupFinal)
		old.Status.Data.FinalBackup = next.Status.Data.Restored
		if state >= restoring {
			w.claim(next)
			w.configure(next, metav1.ConditionTrue)
		}
		guests, _, _ := strings.Cut(moveStates[state], ";")
		w.expect(guests + "; move: MoveBlocked")
		if !old.Spec.Backup.Paused || !next.Spec.Backup.Paused {
			w.t.Error("a guest may prune during the hold")
		}
	})
}

// The store is restored to the middle of a move that has finished, and the edit is reverted. The new
// guest has the data, so it is not released.
func TestRestoredStoreKeepsGuestThatHasTakenOver(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	old, next := w.moveUntil(copyingData)
	w.edit("vm")
	o := &Observed{
		Deployment: w.d, Now: w.now, Gate: Verdict{Allowed: true},
		Found: map[string]*v1alpha1.ComputeContract{"front": old}, Replacements: map[string]*v1alpha1.ComputeContract{"front": next},
	}
	if decision := Decide(o); !decision.starts(w.d) {
		t.Errorf("actions = %+v, want a release that requires a check of the awards", decision.Actions)
	}
	w.claim(next)
	w.expect("guests: Fenced, Active; move: Starting")
}

func TestFailoverCreatesNoSecondActiveGuest(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	w.d.Status.Replacements = []v1alpha1.ContractRequest{{Contract: "front", ComputeContract: "next"}}
	w.d.Spec.ReplaceUnreachableAfterSeconds = new(int32(300))
	w.set(w.guests[0], v1alpha1.ConditionGuestReachable, metav1.ConditionFalse, v1alpha1.ReasonGuestUnreachable)
	w.now = w.now.Add(time.Hour)
	w.set(w.guests[0], v1alpha1.ConditionFailureConfirmed, metav1.ConditionTrue, v1alpha1.ReasonProbeFailed)
	w.expect("guests: released Fenced, Standby; move: FinalBackup")
}

func TestNoticeMovesGuestToAnotherHost(t *testing.T) {
	for _, bidders := range [][]string{{hostA, hostB}, nil} {
		w := servingWorld(t)
		w.contract().Replace, w.contract().BidderDIDs = v1alpha1.ReplaceOnFailure, bidders
		w.agree()
		w.set(w.guests[0], v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
		old, next := w.moveUntil(starting)
		if compute.Permits(&next.Spec, hostA) || !compute.Permits(&next.Spec, hostB) {
			t.Errorf("spec = %+v, want only the draining host excluded", next.Spec)
		}
		w.configure(next, metav1.ConditionTrue)
		old.Status.Phase = v1alpha1.ComputeReleased
		w.expect("guests: deleted, Active")
		w.expectCondition(v1alpha1.ConditionContractsCurrent, metav1.ConditionTrue, "AsRequested", "")
	}
}

func TestNoticeWithoutMoveRequestsBackup(t *testing.T) {
	for want, edit := range map[string]func(*v1alpha1.Contract){
		"guests: Active":                    func(c *v1alpha1.Contract) { c.Replace = "" },
		"guests: Active; move: MoveBlocked": func(c *v1alpha1.Contract) { c.BidderDIDs = []string{hostA} },
	} {
		w := servingWorld(t)
		edit(w.contract())
		w.agree()
		w.set(w.guests[0], v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
		if w.expect(want); w.guests[0].Spec.Backup.Request == "" {
			t.Errorf("%s: no backup is requested", want)
		}
	}
}

func TestCancelledNoticeEndsMove(t *testing.T) {
	w := servingWorld(t)
	w.set(w.guests[0], v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
	old, _ := w.moveUntil(finalBackup)
	meta.RemoveStatusCondition(&old.Status.Conditions, v1alpha1.ConditionEnding)
	w.expect("guests: Active, released Standby")
}

func TestNoticeReplacesStandbyThatMayLandOnSameHost(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	old, _ := w.moveUntil(waitingForHost)
	w.set(old, v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
	w.expect("guests: Active, released Standby")
}
