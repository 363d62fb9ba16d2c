package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestNoGuestWithoutAgreedBackups(t *testing.T) {
	w := newDataWorld(t)
	w.d.Spec.Backups = nil
	w.expect("guests: none")
	w.expectCondition("Stalled", metav1.ConditionTrue, v1alpha1.ReasonBackupsMissing, "spec.backups")
	w.agree()
	w.contract().Data.From = v1alpha1.FromNone
	w.expect("guests: none")
	w.expectCondition(v1alpha1.ConditionSecretsAgreed, metav1.ConditionFalse, v1alpha1.ReasonRecordChanged, "kubectl infra agree")
	w.agree()
	w.expect("guests: Active")
	w.expectCondition(v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonRestoring, "")
}

func TestGuestKeepsAgreedDataUntilAgree(t *testing.T) {
	for _, data := range []*v1alpha1.ContractData{nil, {Paths: []string{"/home"}, KeepDays: new(int32(1))}} {
		w := servingWorld(t)
		cc := w.guests[0]
		w.contract().Data = data
		w.expectCondition(v1alpha1.ConditionSecretsAgreed, metav1.ConditionFalse, v1alpha1.ReasonRecordChanged, "")
		if cc.Spec.Data.Days() != v1alpha1.DefaultBackupKeepDays || cc.Spec.Data.Paths[0] != "/srv" {
			t.Errorf("data = %+v, want the agreed data", cc.Spec.Data)
		}
		w.agree()
		if w.settle(); cc.Spec.Data.Days() != data.Days() || (cc.Spec.Backup == nil) != (data == nil) || len(w.guests) != 1 {
			t.Errorf("spec = %+v, want the data %+v on the same guest", cc.Spec, data)
		}
	}
}

func TestRunningGuestGainsDataBeforeItMoves(t *testing.T) {
	w := newDataWorld(t)
	data := w.contract().Data
	w.contract().Data, w.d.Spec.Backups = nil, nil
	w.settle()
	w.place(w.guests[0], hostA)
	w.configure(w.guests[0], metav1.ConditionTrue)
	w.edit("larger")
	w.settle()
	w.contract().Data = data
	w.agree()
	w.configure(w.guests[1], metav1.ConditionTrue)
	w.expect("guests: Active, released")
	w.guests[1].Status.Phase = v1alpha1.ComputeReleased
	w.expect("guests: Active, deleted; move: WaitingForHost")
	w.claim(w.guests[0])
	w.expect("guests: Active, deleted, Standby; move: WaitingForHost")
}

func TestMissingEntryDoesNotStopBackups(t *testing.T) {
	for _, w := range []*dataWorld{newDataWorld(t), servingWorld(t)} {
		w.settle()
		w.d.Spec.Backups = nil
		w.expect("guests: Active")
		w.expectCondition(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonBackupsMissing, "")
	}
}

// A record without data rents a guest, which never confirms its configuration. A user then approves
// backups for other bidders. The guest gets no data.
func TestUnapprovedGuestGetsNoData(t *testing.T) {
	w := newDataWorld(t)
	approved := *w.contract()
	w.contract().Data, w.contract().BidderDIDs, w.d.Spec.Backups = nil, []string{"did:web:other.test"}, nil
	w.settle()
	w.place(w.guests[0], "did:web:other.test")
	*w.contract() = approved
	w.agree()
	w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveBlocked, "stage and request")
	if spec := w.guests[0].Spec; spec.Data != nil || spec.Backup != nil {
		t.Errorf("spec = %+v, want no data", spec)
	}
}

func TestWaitingGuestGetsNoBackupThatWasApprovedForOtherKeys(t *testing.T) {
	w := newDataWorld(t)
	w.contract().Replace = ""
	w.settle()
	w.contract().SSHAuthorizedKeys, w.contract().Data.From = []string{"ssh-ed25519 AAAA"}, "other/db@0123abcd"
	w.agree()
	if w.settle(); w.guests[0].Spec.Data.From != "" {
		t.Errorf("data = %+v, want no value of from", w.guests[0].Spec.Data)
	}
}

func TestWaitingGuestThatExcludesAHostFollowsItsData(t *testing.T) {
	w := servingWorld(t)
	w.contract().Replace = v1alpha1.ReplaceOnFailure
	w.set(w.guests[0], v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
	old, next := w.moveUntil(waitingForHost)
	old.Status.Phase = v1alpha1.ComputeFailed
	w.expect("guests: deleted, Active")
	w.edit("larger")
	w.contract().Data.From = "0123abcd"
	w.agree()
	if w.settle(); next.Spec.Data.From != "0123abcd" {
		t.Errorf("data = %+v, want the agreed value of from", next.Spec.Data)
	}
}

func TestNoticeDoesNotApplyForgottenFrom(t *testing.T) {
	w := servingWorld(t)
	w.contract().Replace, w.contract().Data.From = v1alpha1.ReplaceOnFailure, v1alpha1.FromNone
	w.agree()
	w.guests[0].Status.Data.PendingFrom = v1alpha1.FromNone
	w.set(w.guests[0], v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice)
	w.expect("guests: Active; move: MoveBlocked")
	w.contract().Data.From = ""
	w.agree()
	w.expect("guests: Active, Standby; move: WaitingForHost")
}

func TestEditReplacesGuestThatWaitsForItsData(t *testing.T) {
	w := newDataWorld(t)
	w.settle()
	w.place(w.guests[0], hostA)
	w.set(w.guests[0], v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonNoSpace)
	w.expectCondition("Stalled", metav1.ConditionTrue, v1alpha1.ReasonNoSpace, "about NoSpace")
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ReasonNoSpace, "about NoSpace")
	w.edit("larger")
	w.expect("guests: released Fenced")
	w.guests[0].Status.Phase = v1alpha1.ComputeReleased
	w.expect("guests: deleted, Active")
}

func TestFromStartsMoveOnlyIfItsBackupExists(t *testing.T) {
	w := servingWorld(t)
	old := w.guests[0]
	w.contract().Data.From = "0123abcd"
	w.agree()
	w.expect("guests: Active")
	old.Status.Data.PendingFrom = "0123abcd"
	_, next := w.moveUntil(backingUp)
	// The user has deleted the directory, so no backup of the old guest succeeds.
	w.set(old, v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonPathMissing)
	next.Status.Data.Restored = "0123abcd"
	w.expect("guests: Fenced, Standby; move: FinalBackup")
	old.Status.Data.FenceID, old.Status.Data.FinalBackupFailed, old.Status.KeepSeconds = "f", true, nil
	w.expectCondition(v1alpha1.ConditionMoving, metav1.ConditionFalse, v1alpha1.ReasonMoveBlocked, "its host keeps no disk")
	old.Annotations[v1alpha1.AnnotationForceMove] = string(next.UID)
	w.expect("guests: Fenced, Active; move: Restoring")
	w.claim(next)
	next.Status.Data.AppliedFrom = []string{"0123abcd"}
	if w.settle(); !next.Spec.Backup.FromApplied {
		t.Errorf("backup = %+v, want fromApplied", next.Spec.Backup)
	}
}

func TestStatusRemembersBackupsAndLossOfRemovedContract(t *testing.T) {
	w := servingWorld(t)
	cc, declared := w.guests[0], w.d.Spec.Contracts
	id := w.backUp(cc, v1alpha1.BackupScheduled)
	w.d.Spec.Contracts = nil
	w.expect("guests: released Active")
	w.set(cc, v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonFinalBackupFailed)
	cc.Status.Phase = v1alpha1.ComputeReleased
	w.expect("guests: deleted")
	w.expectCondition(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonFinalBackupFailed, "about FinalBackupFailed")
	w.d.Spec.Contracts = declared
	w.expect("guests: deleted, Active")
	if cc = w.guests[1]; cc.Spec.Backup.Latest != id {
		t.Fatalf("latest = %q, want %q", cc.Spec.Backup.Latest, id)
	}
	w.claim(cc)
	w.expectCondition(v1alpha1.ConditionBackedUp, metav1.ConditionTrue, v1alpha1.ReasonBackedUp, "about FinalBackupFailed")
	w.backUp(cc, v1alpha1.BackupScheduled)
	if w.settle(); w.d.Status.Data[0].FinalBackupFailure != "" {
		t.Errorf("status.data = %+v, want no failure after a new backup", w.d.Status.Data)
	}
}

func TestFailedBackupDoesNotAffectReady(t *testing.T) {
	w := servingWorld(t)
	w.set(w.guests[0], v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonOverdue)
	w.expectCondition(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonOverdue, "front (about Overdue)")
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "AsAsked", "")
}

func TestStatusDataIsBounded(t *testing.T) {
	w := servingWorld(t)
	for i := range 300 {
		w.d.Status.Data = append(w.d.Status.Data, v1alpha1.ContractDataStatus{Contract: fmt.Sprint("c", i), Backups: make([]v1alpha1.Backup, v1alpha1.MaxListedBackups)})
	}
	w.settle()
	total := 0
	for _, e := range w.d.Status.Data {
		if total += len(e.Backups); len(e.Backups) == 0 {
			t.Errorf("%s has no backup, want at least its newest", e.Contract)
		}
	}
	if data := w.d.Status.Data; len(data) > maxRequests || total > v1alpha1.MaxListedBackupsTotal || data[0].Contract != "front" {
		t.Errorf("got %d contracts and %d backups, want the declared contract first and both within the limits", len(data), total)
	}
}

// A user stages or releases a guest whose final backup does not end. Ready must name the remedy.
func TestWaitForFinalBackupNamesRemedy(t *testing.T) {
	for _, state := range []v1alpha1.ContractState{v1alpha1.ContractStaged, v1alpha1.ContractReleased} {
		w := servingWorld(t)
		w.contract().State = state
		w.settle()
		if c := w.condition(v1alpha1.ConditionReady); !strings.Contains(c.Message, "--skip-backup") {
			t.Errorf("%s: Ready = %+v, want a message with --skip-backup", state, c)
		}
	}
}
