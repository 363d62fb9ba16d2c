//go:build linux

package runner

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/compose/transfer"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// interruptWhen lets a deploy die as soon as a condition holds.
func (l *laptop) interruptWhen(condition func() bool) {
	l.t.Helper()
	l.before = func() {
		if condition() {
			l.dieAfter = 1
		}
	}
	l.failToDeploy(errPluginDied.Error())
	l.before, l.dieAfter = func() {}, 0
}

func (l *laptop) interruptIn(state transfer.State) {
	l.t.Helper()
	l.interruptWhen(func() bool { return l.store().Pending().State() == state })
}

// interruptWhileStarting ends a deploy as Ctrl-C does while it waits for the services. The guest finishes alone.
func (r *rehearsal) interruptWhileStarting() {
	r.t.Helper()
	r.onStop = nil
	r.interruptWhen(func() bool { return r.rollout.State == rollout.Starting })
	r.pass(30)
	r.requireGreen()
}

func TestCommandWithOneOtherSourceReplacesEverythingAgain(t *testing.T) {
	t.Parallel()
	for _, piped := range []bool{false, true} {
		r := newRehearsal(t)
		r.interruptWhileStarting()
		r.put(r.site("test-upload"), "photo")
		r.put(r.volume("base/test-order"), "row")

		r.put(r.source+"/base/rows", "the rows of Friday")
		if r.pack("-C", "db", "."); piped {
			r.pipe()
		}
		r.mustDeploy(rollout.Updated)
		require.Equal(t, r.wanted(), r.data())
		require.Len(t, r.backupsShown, 2)
		require.Contains(t, r.saved[r.backupsShown[0]], "/base/rehearsal")
		require.Contains(t, r.saved[r.backupsShown[1]], "/test-upload")
	}
}

func TestRepeatedCommandKeepsTheWritesOfTheNight(t *testing.T) {
	t.Parallel()
	for name, between := range map[string]func(*rehearsal){
		"the timer finds nothing": func(r *rehearsal) { r.night(rollout.Unchanged) },
		"the timer updates":       func(r *rehearsal) { r.push("app:1"); r.night(rollout.Updated) },
		"the project moves":       func(r *rehearsal) { r.move(); r.settle() },
		"c55998ae has replaced":   (*rehearsal).storeReplacedPerTarget,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRehearsal(t)
			r.interruptWhileStarting()
			between(r)
			r.put(r.volume("base/order"), "row")
			_, err := r.tryDeploy()
			require.NoError(t, err)
			require.FileExists(t, r.volume("base/order"))
			require.Len(t, r.backupsShown, 1)
			require.Contains(t, r.saved[r.backupsShown[0]], "/base/rehearsal")
			r.requireReplacedAgain()
		})
	}
}

// storeReplacedPerTarget converts the record of a replacement to the files of c55998ae.
func (r *rehearsal) storeReplacedPerTarget() {
	last := r.store().Replaced()
	require.NoError(r.t, r.store().Conclude(last))
	for key, digest := range last.Digests {
		r.put(r.Path("/var/lib/infra-guest/runner/replaced", key), `{"digest":"`+digest+`","backup":"`+last.Backups[0]+`"}`)
	}
}

func TestRepeatedCommandKeepsTheWritesToATargetThatWasEmpty(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, true)
	l.replaces = []string{"db", "./site"}
	l.interruptWhen(func() bool { return l.rollout.State == rollout.Starting })
	l.pass(30)
	l.put(l.volume("base/order"), "row")
	l.mustDeploy(rollout.Unchanged)
	require.FileExists(t, l.volume("base/order"))
	require.Empty(t, l.backupsShown)
}

func TestPlainDeployCancelsAReplacementThatHasNotBegun(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	l.deploy(application("app:1", succeeds, "old page"), project.Succeeded)
	l.put(l.site("orders"), "saved by the service")
	require.NoError(t, os.RemoveAll(l.own("")))
	l.put(l.own("index"), "new page")
	l.file, l.replaces = application("app:1", succeeds, "new page"), []string{"./site"}
	l.interruptIn(transfer.BackedUp)
	l.pass(60)

	l.replaces = nil
	clear(l.runs)
	l.failToDeploy("./site lacks your changes")
	require.FileExists(t, l.site("orders"))
	l.requireGreen()
}

func TestPauseIsALease(t *testing.T) {
	t.Parallel()
	for _, state := range []transfer.State{transfer.Paused, transfer.BackedUp} {
		r := newRehearsal(t)
		r.before = func() { // The user suspends the plugin, and later resumes it.
			if r.store().Pending().State() == state && r.container("db").Idle() {
				r.now = r.now.Add(project.PauseLease)
				r.pass(10)
				require.False(t, r.container("db").Idle())
			}
		}
		r.failToDeploy("run the command again")
		require.FileExists(t, r.volume("base/rehearsal"))
		r.before = func() {}
		r.backupTime = 20 * time.Minute
		r.mustDeploy(rollout.Updated)
		r.requireMoved()
	}
}

func TestOnlyAFlawInTheNamedDataPreventsAReplacement(t *testing.T) {
	t.Parallel()
	r := newRehearsal(t)
	r.backupFlaw = errors.New("the backup lacks the data behind a link")
	require.NoError(t, os.Symlink("../../../../mnt/photos", r.site("2021/more")))
	r.failToDeploy("no data is replaced without a backup")
	require.FileExists(t, r.volume("base/rehearsal"))

	require.NoError(t, errors.Join(os.Remove(r.site("2021/more")), os.Symlink("../a", r.site("2021/more"))))
	require.Contains(t, r.mustDeploy(rollout.Updated), "behind a link")
	r.requireMoved()
}
