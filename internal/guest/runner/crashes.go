package runner

import (
	"slices"
	"strconv"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
)

// crashesFile lasts until the guest restarts. Docker keeps only the number of restarts, without their times and exit codes.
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
				early := w.migrates() || at.Sub(w.startedAt(a)) < patience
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

// startedAt returns when an attempt has last started a container, or when a migration has ended after that.
func (w *world) startedAt(a *attempt) time.Time { return latest(a.ProgressAt, w.migratedAt()) }

// quietFor returns the time since the last start, migration or crash.
func (w *world) quietFor(a *attempt) time.Duration {
	since := w.startedAt(a)
	for _, last := range w.crashes {
		since = latest(since, last.At)
	}
	return w.now.Sub(since)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
