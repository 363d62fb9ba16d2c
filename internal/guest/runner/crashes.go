//go:build linux

package runner

import (
	"strconv"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// crashesFile lasts until the next deploy or boot. Docker keeps only the number of restarts, without their times and exit codes.
const crashesFile = "crashes.json"

// stableAfter is how long a container must run so that its crash is no part of a loop.
const stableAfter = 15 * time.Minute

// crashes has the last crash of each container by its ID. An exit with code 0 is no crash, because many workers restart so.
type crashes map[string]crash

type crash struct {
	At       time.Time
	ExitCode int
	// Lifetime is about how long the container had run.
	Lifetime time.Duration
	// Repeated is true if the container has crashed before. Early is true if it may have lacked a service that was still starting.
	Repeated, Early bool
}

// noteCrashes applies Docker's events to the crashes.
func (w *world) noteCrashes(a *attempt, events []docker.Event) {
	kept := crashes{}
	for i := range w.containers {
		id := w.containers[i].ID
		last := w.crashes[id]
		for _, e := range events {
			at := time.Unix(0, e.TimeNano)
			switch code, _ := strconv.Atoi(e.Actor.Attributes["exitCode"]); {
			case e.Actor.ID != id:
			case e.Action == docker.EventStop: // The stop has caused the exit before it.
				last = crash{}
			case code != 0:
				early := w.runsMigration() || at.Sub(w.startedAt(a, w.containers[i].Service())) < patience
				last = crash{At: at, ExitCode: code, Lifetime: at.Sub(latest(last.At, a.ProgressAt)), Repeated: !last.At.IsZero(), Early: early}
			}
		}
		if !last.At.IsZero() {
			kept[id] = last
		}
	}
	w.crashes = kept
}

// mayCrashAgain reports whether a container has not yet run clearly longer than it did before its last crash.
func (w *world) mayCrashAgain(c *docker.Container) bool {
	last, crashed := w.crashes[c.ID]
	return crashed && c.RestartCount > 0 && !c.Idle() && last.Lifetime < stableAfter && w.now.Sub(last.At) < max(2*last.Lifetime, crashMemory)
}

// loops reports whether a container keeps crashing, although it may run most of the time.
func (w *world) loops(c *docker.Container) bool {
	return w.mayCrashAgain(c) && w.crashes[c.ID].Repeated && !w.crashes[c.ID].Early
}

// crashingServices returns the services that have exited with an error, or that may do so again.
func (w *world) crashingServices() (names []string) {
	for i := range w.containers {
		c := &w.containers[i]
		if !c.OneOff() && (c.State.ExitCode != 0 || w.mayCrashAgain(c)) {
			names = append(names, c.Service())
		}
	}
	return names
}

// isFallenBystander reports whether a container without a restart policy is down after its first crash, although the
// watched update has not changed its service. The runner starts it again, as a rollback would.
func (w *world) isFallenBystander(c *docker.Container) bool {
	isDown := c.State.Status == docker.Exited && c.State.ExitCode != 0 // The event of the crash can arrive later.
	s := w.service(c.Service())
	if !isDown || w.crashes[c.ID].Repeated || c.OneOff() || s == nil || s.migration {
		return false
	}
	return w.update.State == projectreport.Watching && !w.update.tests(s.name)
}

// stuckContainers returns, by container ID, the services that keep crashing or are down after a crash. A file in such a
// container can be the cause, such as a PID file after a power cut.
func (w *world) stuckContainers() map[string]string {
	stuck := map[string]string{}
	for _, s := range w.services {
		for _, c := range containersOf(s, w.containers) {
			last, crashed := w.crashes[c.ID]
			isDown := c.State.Status == docker.Exited || c.State.Status == docker.Restarting
			if crashed && !s.migration && (isDown && c.State.ExitCode != 0 || last.Repeated && w.mayCrashAgain(&c)) {
				stuck[c.ID] = s.name
			}
		}
	}
	return stuck
}
