//go:build e2e

package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestOwnerLearnsThatTheHostEndedAGuest(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	h := o.startHost(0)
	o.Shell("kubectl infra create web && kubectl infra ssh web -- 'echo precious >/root/file'")
	h.Run(t, "infra", "host", "evict", "--tenant", h.tenant, "--after=0", "--yes")

	remedy := o.learns("the host promised to keep the disk", "web: GuestLost", 24*time.Hour)
	o.fromService.Await(t, remedy)
	require.Contains(t, o.Shell("! infra-apiserver standalone status --config=standalone.yaml"), "Problem: web: GuestLost")
	o.Shell(remedy)
	require.Contains(t, o.Shell("kubectl infra ssh web -- cat /root/file"), "precious")
	o.learnsOfTheEnd()
}

func TestOwnerLearnsOfABlockedMoveBeforeAnEviction(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	first := o.startHost(0)
	onlyFirstHost := strings.Replace(o.manifest("web", startNotes, "/srv/notes", "", ""), `, "`+o.hostDIDs()[1]+`"`, "", 1)
	o.RunIn(t, onlyFirstHost, "apply", "-f", "-")
	g := o.awaitGuest("web", guest{})
	o.note("web", "one")
	first.Run(t, "infra", "host", "drain", "--after=59m", "--yes")

	remedy := o.learns("the move is blocked", "web: Notice", 59*time.Minute)
	first.Run(t, "infra", "status") // The host has asked for the drain.
	o.Shell(strings.Replace(remedy, "HOST", o.startHost(1).Account.DID, 1))
	o.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "started"}, o.notes("web"))
	o.learnsOfTheEnd()
}

func TestOwnerLearnsThatAGuestDoesNotBoot(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	obstacle := o.WriteFile("obstacle", "")
	agent := o.WriteFile("slow-agent", fmt.Sprintf("#!/bin/sh\nwhile [ \"$2\" = --dir ] && [ -e %q ]; do sleep 1; done\nexec %q \"$@\"\n",
		obstacle, filepath.Join(o.Root, "bin", "infra-guest")))
	require.NoError(t, os.Chmod(agent, 0o700))
	o.startHost(0, "--guest-agent="+agent)
	o.createNotes("web", "", "")
	o.Await("infra/web", ".status.states[0].state", string(v1alpha1.GuestStarting))
	o.awaitStatus(0, "")
	o.clock.Pass(t, time.Since(o.clock.Now())+6*time.Minute)

	remedy := o.learns("has no running guest", "web: NoGuest", 0)
	require.Contains(t, o.Shell(remedy+" --directory="), "this-machine")
	require.NoError(t, os.Remove(obstacle))
	o.awaitGuest("web", guest{})
	o.learnsOfTheEnd()
}

func TestOwnerLearnsWhatAFailoverLost(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	first := o.startHost(0)
	o.createNotes("web", "", "")
	o.edit("web", "contracts/0/replace", `"OnFailure"`)
	o.edit("web", "replaceUnreachableAfterSeconds", "60")
	g := o.awaitGuest("web", guest{})
	o.startHost(1)
	o.backUp("web", g)
	o.note("web", "acknowledged")
	o.failOver("web", g, first)
	require.NotContains(t, o.notes("web"), "acknowledged")
	first.Run(t, "infra", "host", "drain", "--cancel")

	o.Shell(o.learns("are missing; the host promised to keep the disk", "web: GuestLost", 24*time.Hour))
	require.Contains(t, o.Shell("kubectl infra ssh web-front-old -- cat /srv/notes/log"), "acknowledged")
	o.Shell(o.awaitStatus(1, "--dismiss")[0].CommandLine("kubectl infra", ""))
	o.learnsOfTheEnd()
}

// The store is restored to a time before a private Infra existed. Creating that Infra again rents a second guest.
func TestOwnerLearnsOfAnOrphanBesideASecondGuest(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	h := o.startHost(0)
	o.Shell("kubectl infra create other && infra-apiserver standalone backup store --config=standalone.yaml && kubectl infra create web")
	award := o.Get("infra/web", ".status.guests[0].award")
	o.stop()
	o.Shell("infra-apiserver standalone restore store --config=standalone.yaml")
	o.start()
	o.Shell("kubectl infra create web")

	remedy := o.learns("run without a ComputeContract", "award "+award+" at "+h.Account.DID, 0)
	require.Contains(t, o.Shell(remedy), award)
	o.Shell(remedy + " --release " + award)
	o.learnsOfTheEnd()
}

func TestOwnerLearnsThatAServiceStopped(t *testing.T) {
	t.Parallel()
	const startService = "setsid sleep 3600 </dev/null >/dev/null 2>&1 & echo $! >/root/pid"
	o := newOwner(t)
	o.startHost(0)
	o.createNotes("web", "", "")
	o.awaitGuest("web", guest{})
	o.ssh("web", startService)
	o.edit("web", "checks", `[{"contract": "front", "periodSeconds": 1, "exec": {"command": ["sh", "-c", "kill -0 $(cat /root/pid)"]}}]`)
	o.Await("computecontracts", ".items[0]"+reasonOf(v1alpha1.ConditionHealthy), v1alpha1.ReasonChecksPassed)
	o.ssh("web", "kill $(cat /root/pid)")

	remedy := o.learns(v1alpha1.ReasonCheckFailed, "web: ", 0)
	require.Contains(t, o.typeInto(remedy, "exit\n"), "Warning: web: CheckFailed")
	require.NotContains(t, o.Shell(remedy+" <<'END'\n"+startService+"\nEND"), "CheckFailed", "a script gets no warning")
	o.Await("infra/web", ".status.states[0].state", string(v1alpha1.GuestRunning))
	o.learnsOfTheEnd()
}

func TestOwnerLearnsNothingAboutHealthyGuests(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	o.startHost(0)
	o.createNotes("web", "", "")
	o.awaitGuest("web", guest{})
	second := o.startHost(1)
	for _, command := range []string{"create dev", "stop web", "start web", "move web --to " + second.Account.DID, "delete web dev"} {
		o.Shell("kubectl infra " + command + " && kubectl infra status")
		o.clock.Pass(t, 6*time.Minute)
		require.Empty(t, append(o.inbox.Take(), o.fromService.Take()...), command)
	}
}
