package backup

import (
	"context"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func keepDisk(c *v1alpha1.ComputeContract) { c.Status.KeepSeconds = new(int32(3600)) }

// A guest is released while another one is already waiting. The second guest must receive the first
// guest's final backup.
func TestReleaseSurvivesACrashAtEveryStep(t *testing.T) {
	crashEverywhere(t, func(w *world) {
		old := w.serve("old", "first")
		old.Files[dataPath] = "last"
		next := w.rent("new")
		w.change("old", release)
		w.equal("finished and killed", []bool{w.data("old").Finished, old.Killed}, []bool{true, true})
		w.equal("the file", next.Files[dataPath], "last")
	})
}

// obstacles has the ways in which the final backup of the guest "a" can fail, and how long each delays a release if the host keeps the disk.
var obstacles = map[string]struct {
	spoil func(*world)
	delay time.Duration
}{
	"stopped earlier": {func(w *world) { w.edit("a", stop); delete(w.guests, "a") }, 0},
	"stalled":         {func(w *world) { w.fail("a", "Backup", transfer.ErrStalled) }, 0},
	"unreachable":     {func(w *world) { w.edit("a", unreachable); delete(w.guests, "a") }, compute.FinalBackupTimeout},
	"failed login":    {func(w *world) { delete(w.guests, "a") }, compute.FinalBackupTimeout},
	"failed hook":     {func(w *world) { w.fail("a", "Backup", transfer.ErrHookFailed) }, compute.FinalBackupTimeout},
	"old agent":       {func(w *world) { w.fail("a", "Backup", client.ErrAgentTooOld) }, compute.FinalBackupTimeout},
	"no storage":      {func(w *world) { w.useStorage(teststorage.NewMemory()) }, compute.FinalBackupTimeout},
}

func TestReleaseGivesUpIfTheHostKeepsTheDisk(t *testing.T) {
	for name, c := range obstacles {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.serve("a", "rows", keepDisk)
			c.spoil(w)
			w.change("a", release)
			if c.delay > 0 {
				w.wait(c.delay - time.Second)
				w.equal("finished before the timeout", w.data("a").Finished, false)
				w.wait(maxUrgentDelay)
			}
			w.equal("finished", w.data("a").Finished, true)
			w.want("a", backedUp, v1alpha1.ReasonFinalBackupFailed,
				"changes since "+timeText(start)+" are not backed up; run kubectl infra undelete before "+timeText(w.clock.Now().Add(time.Hour)))
		})
	}
}

func TestOnlyTheUserGivesUpABackupIfTheHostKeepsNoDisk(t *testing.T) {
	for name, c := range obstacles {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.serve("a", "rows")
			c.spoil(w)
			w.change("a", release)
			for range 3 {
				w.wait(time.Hour)
			}
			w.equal("finished", w.data("a").Finished, false)
			w.change("a", annotate(v1alpha1.AnnotationSkipFinalBackup, "true"))
			w.equal("finished after the instruction", w.data("a").Finished, true)
			w.want("a", backedUp, v1alpha1.ReasonFinalBackupFailed, "changes since "+timeText(start)+" are not backed up")
		})
	}
}

func TestGuestThatAnswersLateGetsItsFinalBackup(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "first", keepDisk)
	a.Files[dataPath] = "last"
	delete(w.guests, "a")
	w.change("a", unreachable, release)
	w.wait(5 * time.Minute)
	w.guests["a"] = a
	w.wait(maxUrgentDelay)
	w.equal("finished and the newest backup", []any{w.data("a").Finished, w.newest()}, []any{true, "1:last"})
}

func TestUrgentReleaseDoesNotWaitForASilentGuest(t *testing.T) {
	failover := newWorld(t)
	failover.serve("a", "rows")
	delete(failover.guests, "a")
	failover.change("a", unreachable, condition(v1alpha1.ConditionFailureConfirmed, metav1.ConditionTrue, v1alpha1.ReasonProbeFailed), release)
	failover.equal("finished in a failover", failover.data("a").Finished, true)

	deleted := newWorld(t)
	deleted.serve("a", "rows")
	delete(deleted.guests, "a")
	deleted.change("a", annotate(v1alpha1.AnnotationReleasing, "true"), release)
	deleted.wait(urgentLoginTimeout)
	deleted.equal("finished in a deleted workspace", deleted.data("a").Finished, true)
}

// Each attempt of a final backup stores new data and then fails. The release must keep waiting.
func TestReleaseWaitsWhileItsBackupMakesProgress(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows", keepDisk)
	w.files.SetFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpSave && strings.Contains(name, "/snapshots/") {
			return errCrashed
		}
		return nil
	})
	w.edit("a", release)
	for i := range 3 {
		a.Files[dataPath] = noise(byte(i), 2*minProgress)
		w.wait(compute.FinalBackupTimeout)
		w.equal("finished", w.data("a").Finished, false)
	}
	w.wait(compute.FinalBackupTimeout)
	w.want("a", backedUp, v1alpha1.ReasonFinalBackupFailed)
}

// A guest has no claim, and its storage is unreachable. Its release must finish at once.
func TestUnusedGuestIsReleasedWithoutStorage(t *testing.T) {
	w := newWorld(t)
	w.rent("a")
	w.files.SetFault(func(teststorage.Op, string) error { return errCrashed })
	w.change("a", release)
	w.equal("finished", w.data("a").Finished, true)
}

// A restored store lacks the claim of a guest, and the storage cannot show it.
func TestUnreadStorageDoesNotProveThatAGuestIsUnused(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "first").Files[dataPath] = "last"
	w.edit("a", func(c *v1alpha1.ComputeContract) { c.Status.Data = nil })
	w.files.SetFault(func(teststorage.Op, string) error { return context.DeadlineExceeded })
	w.restart()
	w.change("a", release)
	w.equal("finished", w.data("a").Finished, false)
	w.files.SetFault(nil)
	w.wait(maxUrgentDelay)
	w.equal("finished and the newest backup", []any{w.data("a").Finished, w.newest()}, []any{true, "1:last"})
}

func TestReleaseStoresAnInconsistentBackupAfterAFailure(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "first", keepDisk)
	a.Inconsistent = "a journal changed"
	w.wait(time.Hour)
	a.Files[dataPath] = "last"
	delete(w.guests, "a")
	w.change("a", release)
	w.guests["a"] = a
	w.wait(maxUrgentDelay)
	w.equal("finished and the newest backup", []any{w.data("a").Finished, w.newest()}, []any{true, "1:last"})
}
