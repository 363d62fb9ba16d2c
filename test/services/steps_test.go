//go:build e2e

package services

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/provider/container"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
)

type step struct {
	name string
	run  func(*world, testing.TB)
	// handovers is how often the service passes from one guest to another.
	handovers int
}

var steps = []step{
	{"move", (*world).moveAndInstall, 1},
	{"resize", (*world).resizeOnAFullHost, 1},
	{"abort", (*world).abortAMove, 2},
	{"rollback", (*world).rollBack, 1},
	{"undelete", (*world).deleteAndUndelete, 1},
	{"loss", (*world).loseTheHost, 1},
}

// After each step, the service must have exactly the expected rows, and the setting that its owner changed.
func TestRecipes(t *testing.T) {
	t.Parallel()
	w := start(t, postgresql, container.Name)
	w.runSteps(t, steps)
}

func (w *world) runSteps(t *testing.T, steps []step) {
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) {
			writes := w.client.during(t, func() { step.run(w, t) })
			require.Len(t, servers(writes), step.handovers+1, "the guests that served, in order")
			t.Logf("the client saw a downtime of %.1f s", downtime(writes).Seconds())
			eventually(t, "nothing needs attention", func() error {
				if status := w.Do(t, "", "infra", "status", w.name); status.Code != 0 {
					return errors.New(status.Out + status.Err)
				}
				return nil
			})
		}) {
			t.FailNow()
		}
	}
}

func TestVirtualMachines(t *testing.T) {
	w := start(t, postgresql, qemu.Name)
	require.Len(t, servers(w.client.during(t, func() { w.move(t) })), 2, "the guests that served, in order")

	_, other := w.placement()
	other.offer(t, `"provider": "container"`)
	platform := runtime.GOARCH + "/container"
	other.Run(t, "wait", "computeoffer/machines", "--for=jsonpath={.status.platforms[0].isolation}=container")
	require.Len(t, servers(w.client.during(t, func() { w.move(t) })), 2, "the guests that served, in order")
	require.Contains(t, w.Run(t, "infra", "list", "-o", "wide"), platform)
	require.Contains(t, w.Run(t, "infra", "offers", other.Account.DID), platform)
	other.Run(t, "infra", "status") // The shared kernel is the host's choice, and not a problem.
	refused := w.Do(t, "", "infra", "run", "--isolation=vm", "--bidder="+other.Account.DID, "--", "true")
	require.Contains(t, refused.Err, "its isolation is container, and the contract requires vm")
}

func (w *world) move(t testing.TB) {
	_, other := w.placement()
	w.infra(t, "move", "--to", other.Account.DID)
	w.awaitGuest(t)
	require.Equal(t, other.Account.DID, w.guest.Status.Winner)
}

func (w *world) moveAndInstall(t testing.TB) {
	if testing.Short() {
		w.move(t)
		return
	}
	_, other := w.placement()
	other.offer(t, images(t, bareImage))
	w.move(t)
	require.Contains(t, w.infra(t, "logs"), "Setting up ")
	other.offer(t, images(t, installedImage))
}

func (w *world) resizeOnAFullHost(t testing.TB) {
	current, _ := w.placement()
	current.offer(t, `"capacity": {"guests": 1}`)
	w.edit(t, "add", "contracts/0/bidderDids", `["`+current.Account.DID+`"]`)
	w.edit(t, "add", "contracts/0/resources", `{"memory": "1536Mi"}`)
	w.infra(t, "move", "--stop-first")
	w.awaitGuest(t)
	w.ssh(t, `perl -e '$a = "x"; $a x= 1100 << 20'`) // In a container, free shows the host's memory.
	current.offer(t, `"capacity": null`)
}

// abortAMove aborts as late as possible. The new guest already serves, but one of its checks fails.
func (w *world) abortAMove(t testing.TB) {
	old := w.guest.UID
	_, other := w.placement()
	w.ssh(t, "touch /root/undeclared")
	w.edit(t, "add", "checks/0", `{"contract": "guest", "exec": {"command": ["test", "-e", "/root/undeclared"]}, "timeoutSeconds": 30}`)
	w.infra(t, "move", "--to", other.Account.DID, "--wait=false")
	replacement := w.client.await(t, func(w write) bool { return w.guest != old })
	w.infra(t, "move", "--abort")
	w.edit(t, "remove", "checks/0", "null")
	w.awaitGuest(t)
	require.Equal(t, old, w.guest.UID)
	w.client.discardAfter(replacement, span{})
}

// backUp takes a backup, and then makes changes that a restore must undo.
func (w *world) backUp(t testing.TB) (id string, backup span) {
	backup.begin = time.Now()
	w.infra(t, "backup")
	backup.end = time.Now()
	w.ssh(t, w.editSetting(handSetting+1))
	w.client.awaitWrites(t, w.guest.UID)
	return w.Run(t, "get", "computecontract", w.guest.Name, "-o", "jsonpath={.status.data.lastRequest.backupID}"), backup
}

func (w *world) rollBack(t testing.TB) {
	old := w.guest.UID
	id, backup := w.backUp(t)
	w.infra(t, "restore", "--from", id)
	w.awaitGuest(t)
	w.client.discardAfter(old, backup)
}

func (w *world) deleteAndUndelete(t testing.TB) {
	w.ssh(t, "touch /root/same-disk")
	w.infra(t, "delete", "--timeout="+machineTimeout.String())
	require.Contains(t, w.infra(t, "backups"), "Final")
	w.infra(t, "undelete")
	w.awaitGuest(t)
	w.ssh(t, "test -e /root/same-disk")
	w.infra(t, "backup")
}

func (w *world) loseTheHost(t testing.TB) {
	old := w.guest
	lost, other := w.placement()
	w.edit(t, "add", "contracts/0/bidderDids", "[]")
	w.edit(t, "add", "replaceUnreachableAfterSeconds", "60")
	_, backup := w.backUp(t)
	lost.cutPower(t)
	lost.loseDisks(t)
	eventually(t, "the requester gives the guest up", func() error {
		cc, err := w.api.ComputeContracts().Get(t.Context(), old.Name, metav1.GetOptions{})
		if err == nil && cc.Status.Attempt.ClosedAt == nil {
			err = errors.New("the guest is still held")
		}
		return err
	})
	// The requester would now wait ten minutes for the host's confirmation. To skip that wait, the host
	// returns without its disks and with a closed offer.
	lost.StartServer()
	lost.Run(t, "infra", "host", "drain", "--after=1h", "--reason=Broken disks")
	lost.startControllers()
	w.client.await(t, func(w write) bool { return w.guest != old.UID })
	w.awaitGuest(t)
	require.Equal(t, other.Account.DID, w.guest.Status.Winner)
	w.client.discardAfter(old.UID, backup)
	w.Do(t, "", "infra", "status", w.name, "--dismiss")
}
