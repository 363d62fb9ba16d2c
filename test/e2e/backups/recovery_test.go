//go:build e2e

package backups

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A guest has data that is newer than its last backup. The requester loses its store and adopts the
// guest, and later undeletes it. The guest must keep the newer data, and its backups must continue.
func TestAdoptedAndUndeletedGuestsKeepTheirData(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startHost(0)
	w.startStandalone(w.hostDIDs())
	w.Shell(w.Documented("Prepare")[0])
	w.createNotes("web", "", "")
	g := w.awaitGuest("web", guest{})
	w.backUp("web", g)
	w.note("web", "one")

	t.Log("lose the store, and adopt the guest")
	w.Crash()
	require.NoError(t, os.RemoveAll(filepath.Join(w.DataDir(), "etcd")))
	w.startStandalone(w.hostDIDs())
	w.Await("infra/web", reasonOf(v1alpha1.ConditionExecuting), v1alpha1.ReasonOtherExecutor)
	w.createNotes("web", "", "")
	w.Shell(w.Documented("The store was lost")[0])
	g = w.awaitGuest("web", g)
	w.backUp("web", g)
	require.Equal(t, []string{"started", "one"}, w.notes("web"))

	t.Log("release the guest without a backup, and undelete it")
	w.note("web", "two")
	w.Run(t, "infra", "release", "web", "front", "--yes", "--skip-backup")
	w.Await("infra/web", ".status.contracts[0].phase", "Released")
	w.Run(t, "infra", "undelete", "web", "front")
	g = w.awaitGuest("web", g)
	w.backUp("web", g)
	require.Equal(t, []string{"started", "one", "two"}, w.notes("web"))

	t.Log("restore the undeleted guest's backup")
	w.Run(t, "infra", "stage", "web", "front", "--yes", "--skip-backup")
	w.Await("infra/web", ".status.contracts[0].phase", "Staged")
	w.Run(t, "infra", "request", "web", "front")
	w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "two", "started"}, w.notes("web"))
}

// The new guest of a move changes the data, and its user data then fails. The requester also crashes.
// After move --abort, the old guest must continue with its own data, and must own the backups again.
func TestAbortedMoveContinuesTheOldGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startHost(0)
	w.startStandalone(w.hostDIDs())
	w.createNotes("web", "", "")
	old := w.awaitGuest("web", guest{})
	w.note("web", "one")

	w.edit("web", "contracts/0/userData", `"#!/bin/sh\necho broken >>/srv/notes/log\nexit 1\n"`)
	w.Await("computecontracts", ".items[*].spec.dataRole", "Fenced Fenced")
	w.Crash()
	w.startStandalone(w.hostDIDs())
	w.Run(t, "infra", "move", "web", "front", "--abort", "--yes")
	w.Await("computecontracts", `.items[?(@.status.phase=="Held")].metadata.uid`, old.uid)
	w.Await("cc/"+old.name, ".spec.dataRole", string(v1alpha1.DataActive))
	w.note("web", "two")
	require.Equal(t, []string{"started", "one", "two"}, w.notes("web"))

	w.edit("web", "contracts/0/userData", `"#!/bin/sh\necho repaired >>/srv/notes/log\n"`)
	w.awaitGuest("web", old)
	require.Equal(t, []string{"started", "one", "two", "repaired"}, w.notes("web"))
}
