package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/controller/backup/backuptest"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// beginMove runs a move up to the final backup. The old guest writes "last" before its fence.
func (w *world) beginMove() (old, next *backuptest.Guest) {
	w.t.Helper()
	old, next = w.serve("old", "first"), w.rent("new", role(v1alpha1.DataStandby))
	old.Files[dataPath] = "second"
	w.change("old", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Request = "move" })
	w.equal("observedRequest", w.data("old").ObservedRequest, "move")
	w.change("new", latest(w.data("old").Backups[0].ID))
	w.want("new", restored, v1alpha1.ReasonStandby)
	w.equal("the Standby's file and generation", []any{next.Files[dataPath], w.data("new").Generation}, []any{"second", 0})
	old.Files[dataPath] = "last"
	w.change("old", role(v1alpha1.DataFenced))
	w.equal("finalBackup", w.data("old").FinalBackup, w.data("old").Backups[0].ID)
	w.equal("the old guest runs", old.Running(), false)
	return old, next
}

// crashEverywhere runs a scenario once for each of its steps, with a crash at that step.
func crashEverywhere(t *testing.T, scenario func(*world)) {
	t.Parallel()
	w := newWorld(t)
	scenario(w)
	testrestic.Export(t, filesOf(w.files), password).Check(t)
	for step := 1; step <= w.steps && !t.Failed(); step++ {
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			w := newWorld(t)
			w.crashAt = step
			scenario(w)
		})
	}
}

func filesOf(m *teststorage.Memory) map[string][]byte {
	files := map[string][]byte{}
	for name, content := range m.Files() {
		files[strings.TrimPrefix(name, repositoryName+"/")] = content
	}
	return files
}

func TestMoveSurvivesACrashAtEveryStep(t *testing.T) {
	crashEverywhere(t, func(w *world) {
		old, next := w.beginMove()
		w.change("new", succeed("old"))
		w.want("new", restored, v1alpha1.ReasonRestored)
		w.equal("the file", next.Files[dataPath], "last")
		w.configure("new")
		w.change("old", release)
		w.want("old", backedUp, v1alpha1.ReasonFenced)
		w.equal("finished and killed", []bool{w.data("old").Finished, old.Killed}, []bool{true, true})
		w.equal("the newest backup", w.newest(), "2:last")
	})
}

func TestAbortSurvivesACrashAtEveryStep(t *testing.T) {
	crashEverywhere(t, func(w *world) {
		old, next := w.beginMove()
		w.change("new", succeed("old"))
		w.configure("new")
		next.Files[dataPath] = "broken"
		w.edit("new", release)
		w.change("old", annotate(v1alpha1.AnnotationAbortMove, "new"), role(v1alpha1.DataActive))
		w.equal("the old guest runs and the new one is killed", []bool{old.Running(), next.Killed}, []bool{true, true})
		w.equal("the newest backup", w.newest(), "3:last")
		w.equal("fenceID and finalBackup", w.data("old").FenceID+w.data("old").FinalBackup, "")
		w.want("new", backedUp, v1alpha1.ReasonFenced)
	})
}

func TestMoveRepeatsTheFinalBackupAfterARestart(t *testing.T) {
	crashEverywhere(t, func(w *world) {
		old, next := w.beginMove()
		old.FenceID, old.Files[dataPath] = "", "after the restart"
		w.change("new", succeed("old"))
		w.equal("the file", next.Files[dataPath], "after the restart")
		w.equal("the old guest runs", old.Running(), false)
	})
}

// The status calls a guest unreachable and stopped although the guest answers again. Neither a move nor a release
// may lose what the guest has written since.
func TestOutdatedReachabilityLosesNothing(t *testing.T) {
	w := newWorld(t)
	old, _ := w.beginMove()
	w.edit("old", unreachable)
	w.edit("old", stop)
	old.FenceID, old.Files[dataPath] = "", "after the outage"
	w.change("new", succeed("old"))
	w.equal("the new guest's generation", w.data("new").Generation, 0)
	w.change("old", release)
	w.equal("the newest backup", w.newest(), "2:after the outage")
}

func TestDowntimeNeedsOneLoginToTheNewGuestAndOneToTheOld(t *testing.T) {
	w := newWorld(t)
	w.beginMove()
	w.logins = 0
	w.change("new", succeed("old"))
	w.equal("logins and generation", []any{w.logins, w.data("new").Generation}, []any{2, 2})
}

func TestPredecessorThatCannotBeAsked(t *testing.T) {
	t.Run("its final backup counts", func(t *testing.T) {
		w := newWorld(t)
		_, next := w.beginMove()
		delete(w.guests, "old")
		w.change("new", succeed("old"))
		w.want("new", restored, v1alpha1.ReasonRestored)
		w.equal("the file", next.Files[dataPath], "last")
	})
	t.Run("without a final backup, the new guest waits for its end", func(t *testing.T) {
		w := newWorld(t)
		w.serve("old", "first")
		w.change("old", unreachable, role(v1alpha1.DataFenced))
		next := w.rent("new", succeed("old"))
		w.wait(time.Hour)
		w.want("new", restored, v1alpha1.ReasonStandby)
		w.change("old", end)
		w.want("new", restored, v1alpha1.ReasonPredecessorLost, timeText(start))
		w.equal("the file", next.Files[dataPath], "first")
	})
}

// A restored store makes a fenced guest Active although a successor has taken over. Without an abort,
// the guest must stay fenced and add no backup.
func TestSupersededGuestStaysFenced(t *testing.T) {
	w := newWorld(t)
	old, _ := w.beginMove()
	w.change("new", succeed("old"))
	old.FenceID = ""
	w.wait(fenceCheckInterval)
	w.equal("the old guest runs after its restart", old.Running(), false)
	w.change("old", role(v1alpha1.DataActive))
	w.want("old", backedUp, v1alpha1.ReasonSuperseded)
	w.equal("the old guest runs", old.Running(), false)
	w.equal("the newest backup", w.newest(), "2:last")
}

func TestRevertedMoveContinuesTheGuestWithoutStorage(t *testing.T) {
	w := newWorld(t)
	old, _ := w.beginMove()
	w.files.SetFault(func(teststorage.Op, string) error { return errCrashed })
	w.change("old", role(v1alpha1.DataActive))
	w.want("old", backedUp, v1alpha1.ReasonStorageUnavailable)
	w.equal("running and finalBackup", []any{old.Running(), w.data("old").FinalBackup}, []any{true, ""})
}

func TestMoveWaitsForAConsistentFinalBackup(t *testing.T) {
	w := newWorld(t)
	old := w.serve("old", "rows")
	w.fail("old", "Backup", transfer.ErrHookFailed)
	w.change("old", role(v1alpha1.DataFenced))
	w.want("old", backedUp, v1alpha1.ReasonHookFailed)
	w.equal("running", old.Running(), true)
	w.fail("old", "Backup", nil)
	old.Inconsistent = "a journal changed"
	w.wait(time.Minute)
	w.want("old", backedUp, v1alpha1.ReasonInconsistent)
	count := len(w.data("old").Backups)
	w.wait(maxRoutineDelay)
	w.equal("finalBackup and the backups after a retry", []any{w.data("old").FinalBackup, len(w.data("old").Backups)}, []any{"", count})
}

func TestRollbackFencesAGuestThatHasLostItsPath(t *testing.T) {
	w := newWorld(t)
	old := w.serve("old", "rows", keepDisk)
	delete(old.Files, dataPath)
	w.change("old", from(w.data("old").Backups[0].ID))
	w.wait(3 * time.Hour)
	w.change("old", role(v1alpha1.DataFenced))
	w.equal("running and finalBackupFailed", []bool{old.Running(), w.data("old").FinalBackupFailed}, []bool{false, true})

	next := w.rent("new", from(w.get("old").Spec.Data.From), succeed("old"))
	w.settle()
	w.equal("the file", next.Files[dataPath], "rows")
	w.change("old", release)
	w.want("old", backedUp, v1alpha1.ReasonFinalBackupFailed, "the rollback has replaced the old guest")
}

// The user mistypes the only path of a guest with data. Backups and the move must wait, and the guest
// must keep running. A backup may drop the old path once the new path exists.
func TestMistypedPathSupersedesNoData(t *testing.T) {
	w := newWorld(t)
	old := w.serve("old", "rows")
	w.edit("old", func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = []string{"/srv/bd"} })
	w.wait(time.Hour)
	w.want("old", backedUp, v1alpha1.ReasonPathMissing, "/srv/bd", dataPath, "correct data.paths")
	w.change("old", role(v1alpha1.DataFenced))
	w.equal("finalBackup, running and the newest backup", []any{w.data("old").FinalBackup, old.Running(), w.newest()}, []any{"", true, "1:rows"})
	old.Files["/srv/bd"] = "other"
	w.wait(maxUrgentDelay)
	w.want("old", backedUp, v1alpha1.ReasonFenced)
	w.equal("the newest backup", w.newest(), "1:")
}

func TestFullRepositoryDoesNotBlockAMove(t *testing.T) {
	w := newWorld(t)
	old := w.serve("old", "first")
	for i := range 4 {
		old.Files[dataPath] = noise(byte(i), 2<<10)
		w.wait(time.Hour)
	}
	w.edit("old", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Paused = true })
	old.Files[dataPath] = "last"
	w.edit("old", func(c *v1alpha1.ComputeContract) {
		c.Spec.Data.MaxSize = resource.NewQuantity(2<<10, resource.BinarySI)
	})
	w.wait(time.Hour)
	w.want("old", backedUp, v1alpha1.ReasonRepositoryFull)
	w.change("old", role(v1alpha1.DataFenced))
	w.want("old", backedUp, v1alpha1.ReasonFenced)
	w.equal("the newest backup", w.newest(), "1:last")
}

// A guest has a fence that its status does not show, and its backups fail. The guest must continue.
func TestUnknownFenceIsLiftedAlthoughBackupsFail(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	a.FenceID = "unknown"
	w.fail("a", "Backup", transfer.ErrPathMissing)
	w.restart()
	w.wait(time.Hour)
	w.equal("running", a.Running(), true)
}

func TestFailedGuestIsBackedUpAlthoughItsScriptHasRemovedAPath(t *testing.T) {
	w := newWorld(t)
	_, next := w.beginMove()
	w.change("new", succeed("old"))
	w.configure("new")
	delete(next.Files, dataPath)
	w.change("new", condition(v1alpha1.ConditionConfigured, metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed), role(v1alpha1.DataFenced))
	w.want("new", backedUp, v1alpha1.ReasonFenced)
}
