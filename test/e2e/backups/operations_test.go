//go:build e2e

package backups

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A standalone service has no configuration for backups. The test resizes, clones, rolls back, moves
// and releases a guest. Each new guest must have the right data before its user data runs.
func TestResizeCloneRollBackMoveAndRelease(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startHost(0)
	w.startStandalone(w.hostDIDs())
	w.createNotes("web", "", "")
	g := w.awaitGuest("web", guest{})
	w.note("web", "one")
	id := w.backUp("web", g)

	t.Log("resize")
	w.note("web", "two")
	w.edit("web", "contracts/0/resources", `{"memory": "2Gi"}`)
	g = w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "two", "started"}, w.notes("web"))

	t.Log("clone")
	w.createNotes("copy", `"from": "web/front@`+id[:8]+`",`, "")
	w.awaitGuest("copy", guest{})
	require.Equal(t, []string{"started", "one", "started"}, w.notes("copy"))
	w.note("copy", "copied")
	require.Equal(t, []string{"started", "one", "two", "started"}, w.notes("web"))

	t.Log("roll back")
	w.Run(t, "infra", "restore", "web", "front", "--from", id[:8], "--yes")
	g = w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "started"}, w.notes("web"))

	t.Log("move, which must not repeat the rollback")
	second := w.startHost(1)
	w.note("web", "three")
	w.Run(t, "infra", "move", "web", "front", "--to", second.Account.DID, "--yes")
	g = w.awaitGuest("web", g)
	require.Equal(t, second.Account.DID, g.host)
	require.Equal(t, []string{"started", "one", "started", "three", "started"}, w.notes("web"))

	t.Log("delete the Infra, and create it again")
	w.note("web", "four")
	w.Run(t, "delete", "infra", "web")
	w.createNotes("web", "", "")
	w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "started", "three", "started", "four", "started"}, w.notes("web"))
}

// A host dies after a scheduled backup. The requester must give up the unreachable guest, and a guest
// on the second host must have the data of that backup.
func TestFailoverAfterADeadHost(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.startHost(0)
	w.startStandalone(w.hostDIDs())
	w.createNotes("web", `"everySeconds": 2,`, "")
	w.edit("web", "contracts/0/replace", `"OnFailure"`)
	w.edit("web", "replaceUnreachableAfterSeconds", "60")
	g := w.awaitGuest("web", guest{})
	second := w.startHost(1)
	w.note("web", "one")
	// The first new backup may have started before the write, but the second one has not.
	for range 2 {
		const newest = ".status.data.backups[0].id"
		previous := w.Get("cc/"+g.name, newest)
		w.Until("the schedule adds a backup", func() error {
			if w.Get("cc/"+g.name, newest) == previous {
				return fmt.Errorf("the newest backup is still %s", previous)
			}
			return nil
		})
	}

	g = w.failOver("web", g, first)
	require.Equal(t, second.Account.DID, g.host)
	require.Equal(t, []string{"started", "one", "started"}, w.notes("web"))
}

// failOver powers off the host of a guest, and returns the guest that replaces it.
func (w *world) failOver(infra string, g guest, first *host) guest {
	first.powerOff()
	w.Await("cc/"+g.name, reasonOf(v1alpha1.ConditionGuestReachable), v1alpha1.ReasonGuestUnreachable)
	testwait.Within(w.t, 5*time.Minute, "the requester releases the guest", func() error {
		if w.Get("cc/"+g.name, ".status.attempt.closedAt") == "" {
			return fmt.Errorf("status = %s", w.Get("cc/"+g.name, ".status"))
		}
		return nil
	})
	// The requester would now wait ten minutes for the host's confirmation. To skip that wait, the
	// host returns with a closed offer. The old guest is already released, so it takes no final backup.
	first.StartServer()
	first.Run(w.t, "infra", "host", "drain", "--after=1h", "--reason=Unreliable power", "--yes")
	first.startControllers()
	return w.awaitGuest(infra, g)
}
