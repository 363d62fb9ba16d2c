package backup

import (
	"errors"
	"path"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestNewGuestReceivesTheNewestBackup(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	w.want("a", restored, v1alpha1.ReasonNothingToRestore)
	w.change("a", end)
	b := w.rent("b")
	w.settle()
	w.want("b", restored, v1alpha1.ReasonRestored)
	w.equal("the file", b.Files[dataPath], "rows")
	w.equal("the newest backup", w.newest(), "2:rows")
}

// A contract had backups, and its storage then goes wrong. Neither a Pending contract nor a rented guest
// may proceed until the storage is correct again.
func TestWrongStorageYieldsNoEmptyGuest(t *testing.T) {
	empty := func(w *world, _ *teststorage.Memory) { w.useStorage(teststorage.NewMemory()) }
	for name, c := range map[string]struct {
		spoil  func(w *world, older *teststorage.Memory)
		spec   func(*v1alpha1.ComputeContract)
		reason string
	}{
		"empty":               {empty, from(""), v1alpha1.ReasonRepositoryMissing},
		"empty, after a none": {empty, func(c *v1alpha1.ComputeContract) { c.Spec.Data.From, c.Spec.Backup.FromApplied = "none", true }, v1alpha1.ReasonRepositoryMissing},
		"outdated":            {func(w *world, older *teststorage.Memory) { w.useStorage(older) }, from(""), v1alpha1.ReasonBackupNotFound},
		"another password":    {func(w *world, _ *teststorage.Memory) { w.storage.Password = "other" }, from(""), v1alpha1.ReasonWrongPassword},
		"unreachable": {func(w *world, _ *teststorage.Memory) {
			w.files.SetFault(func(teststorage.Op, string) error { return errors.New("no route") })
		}, from(""), v1alpha1.ReasonStorageUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.serve("a", "old")
			right, older := w.files, w.files.Clone()
			a.Files[dataPath] = "new"
			w.wait(time.Hour)
			w.change("a", end)
			c.spoil(w, older)
			stored := len(w.files.Files())
			known := latest(w.data("a").Backups[0].ID)
			w.create("pending", known, c.spec)
			b := w.rent("b", known, c.spec)
			w.settle()
			w.want("pending", restored, c.reason)
			w.want("b", restored, c.reason)
			w.equal("the generation", w.data("b").Generation, 0)
			w.equal("the number of stored files", len(w.files.Files()), stored)

			w.useStorage(right)
			w.storage.Password = password
			w.wait(maxUrgentDelay)
			w.want("pending", restored, v1alpha1.ReasonRestoring)
			w.equal("the file", b.Files[dataPath], "new")
		})
	}
}

func TestAwardOfAnotherInstallationPreventsAnEmptyStart(t *testing.T) {
	w := newWorld(t)
	w.awards = []recovery.Award{{Holder: "lost", Bidder: "did:web:host.test", Released: true}}
	w.rent("a")
	w.settle()
	w.want("a", restored, v1alpha1.ReasonRepositoryMissing, "another installation", "set data.from to none")
	w.change("a", from("none"))
	w.want("a", restored, v1alpha1.ReasonNothingToRestore)
	w.equal("appliedFrom", w.data("a").AppliedFrom, []string{"none"})

	w = newWorld(t)
	w.awards = []recovery.Award{{Holder: "us", Bidder: "did:web:host.test"}, {Holder: "lost"}}
	w.serve("a", "rows")
}

func TestFromAppliesOnce(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "first")
	first := w.data("a").Backups[0].ID[:8]
	a.Files[dataPath] = "second"
	w.wait(time.Hour)

	w.change("a", from("0123456789"))
	w.want("a", restored, v1alpha1.ReasonBackupNotFound, "0123456789")
	w.equal("pendingFrom of a mistyped ID", w.data("a").PendingFrom, "")
	w.change("a", from(first))
	w.want("a", restored, v1alpha1.ReasonNothingToRestore)
	w.equal("pendingFrom", w.data("a").PendingFrom, first)
	w.equal("the file of the running guest", a.Files[dataPath], "second")

	w.change("a", end)
	b := w.rent("b", from(first))
	w.settle()
	w.equal("the file after the rollback", b.Files[dataPath], "first")
	w.configure("b")
	b.Files[dataPath] = "third"
	w.wait(time.Hour)
	w.equal("pendingFrom after the rollback", w.data("b").PendingFrom, "")

	w.change("b", end)
	c := w.rent("c", from(first))
	w.settle()
	w.equal("the file of the next guest", c.Files[dataPath], "third")
}

func TestCloneCopiesTheBackupOfAnotherContract(t *testing.T) {
	w := newWorld(t)
	w.serve("source", "rows", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Repository = "other/db" })
	clone := w.rent("clone", from("other/db@"+w.data("source").Backups[0].ID))
	w.settle()
	w.equal("the file", clone.Files[dataPath], "rows")
	w.equal("the newest backup", w.newest(), "1:rows")
	w.equal("the number of listed backups", len(w.data("clone").Backups), 1)
}

func TestFailedRestoreIsReportedAndNotClaimed(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	w.change("a", end)
	w.rent("b")
	w.fail("b", "Restore", &transfer.NoSpaceError{Need: 12 << 30, Have: 8 << 30})
	w.settle()
	w.want("b", restored, v1alpha1.ReasonNoSpace, "the backup needs 12Gi and the guest has 8Gi; raise resources.storage")
	w.change("b", from("none"))
	w.want("b", restored, v1alpha1.ReasonRestoreFailed, "has received files")
	w.equal("the newest backup", w.newest(), "1:rows")
}

func TestNothingIsRestoredIntoAGuestWithData(t *testing.T) {
	for name, changes := range map[string][]func(*v1alpha1.ComputeContract){
		"adopted": {adopt("other")},
		"configured, although the status denies it": nil,
		"configured, with from set to none":         {from("none")},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.serve("a", "theirs")
			b := w.rent("b", changes...)
			b.HasUserData, b.Files[dataPath] = true, "mine"
			w.settle()
			w.want("b", backedUp, v1alpha1.ReasonSuperseded, "run `kubectl infra backup ", " --claim`")
			w.equal("the file", b.Files[dataPath], "mine")
			w.equal("the newest backup", w.newest(), "1:theirs")

			w.change("b", annotate(v1alpha1.AnnotationClaimBackups, "claim"))
			w.equal("lastRequest", *w.data("b").LastRequest, v1alpha1.BackupRequestResult{Token: "claim", BackupID: w.data("b").Backups[0].ID})
			w.wait(time.Hour)
			w.want("a", backedUp, v1alpha1.ReasonSuperseded)
			w.equal("the newest backup after the claim", w.newest(), "2:mine")
		})
	}
}

// The store is lost in the middle of a move. The adopted guest still owns the repository, so it must
// keep its generation and lose its fence.
func TestAdoptedOwnerContinues(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	w.change("a", role(v1alpha1.DataFenced))
	delete(w.contracts, "a")
	w.rent("adopted", adopt("a"))
	w.guests["adopted"] = a
	w.settle()
	w.equal("the generation", w.data("adopted").Generation, 1)
	w.equal("running", a.Running(), true)
}

func TestRunningGuestClaimsAnEmptyRepository(t *testing.T) {
	w := newWorld(t)
	a := w.rent("a")
	a.Files[dataPath] = "rows"
	w.configure("a")
	w.settle()
	w.equal("the newest backup", w.newest(), "1:rows")

	w.useStorage(teststorage.NewMemory())
	w.wait(3 * time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonRepositoryMissing, "run `kubectl infra backup ", " --claim`")
	w.equal("the remembered backups", len(w.data("a").Backups), 1)
	w.change("a", from("none"))
	w.equal("the newest backup", w.newest(), "1:rows")
	w.equal("pendingFrom", w.data("a").PendingFrom, "")

	w.useStorage(teststorage.NewMemory())
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonRepositoryMissing, "run `kubectl infra backup ", " --claim`")
	w.change("a", annotate(v1alpha1.AnnotationClaimBackups, "claim"))
	w.want("a", backedUp, v1alpha1.ReasonBackedUp)
	w.equal("pendingFrom", w.data("a").PendingFrom, "")
}

// A new guest receives a backup of dataPath. Restored must name that path and the backup, unless the
// guest declares the path or a parent.
func TestRestoreOfAnUndeclaredPath(t *testing.T) {
	for declared, covered := range map[string]bool{dataPath: true, path.Dir(dataPath): true, dataPath + "2": false, dataPath + "/sub": false} {
		w := newWorld(t)
		w.serve("a", "rows")
		w.change("a", release)
		w.rent("b", func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = []string{declared} })
		w.settle()
		if covered {
			w.want("b", restored, v1alpha1.ReasonRestored)
		} else {
			w.want("b", restored, v1alpha1.ReasonPathNotDeclared, `"`+dataPath+`"`, "restore backup "+w.data("a").FinalBackup[:8])
		}
	}
}
