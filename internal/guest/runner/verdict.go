//go:build linux

package runner

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

const (
	// patience is how long after the last start a service may restart, as it does until its database answers.
	patience = time.Minute
	// briefPatience applies instead if a rollback is ready, and the service has nothing to wait for. It leaves time for
	// that rollback while the gateway holds the visitors' requests.
	briefPatience = 10 * time.Second
	// doubtTime is how long a later problem must last to become a failure. It outlasts the planned restart of a worker.
	doubtTime = crashMemory + 5*time.Second
)

// revisionState says whether a revision works.
type revisionState string

const (
	revisionStarting revisionState = "Starting"
	revisionWorking  revisionState = "Working"
	revisionFailed   revisionState = "Failed"
)

// verdict is what the start, the watch, the rating and the check know about the active revision.
type verdict struct {
	state revisionState
	// problems says why the revision is starting or has failed.
	problems []finding
	// stopped has the services that the user has stopped. They do not affect the state.
	stopped []finding
	// worksFor is how long a working revision has had no start, migration, crash or failure.
	worksFor time.Duration
}

// decide returns the verdict on the active revision, for which a is the latest attempt. The revision works if it has no
// problem, and has failed if a problem is overdue.
func decide(w *world, a *attempt) verdict {
	switch {
	case a.CreatedAt.IsZero() && a.Phase == phaseDone:
		return notApplied()
	case a.CreatedAt.IsZero():
		return verdict{state: revisionStarting, problems: []finding{found("", starting, projectreport.Starting, 0)}}
	}
	var v verdict
	for _, s := range w.services {
		switch f := w.judge(s); {
		case f.Cause == projectreport.Stopped:
			v.stopped = append(v.stopped, f)
		case a.Phase == phaseStarting && len(w.due(s, a)) > 0:
			v.problems = append(v.problems, found(s.name, starting, projectreport.NotStarted, 0))
		case f.severity != works:
			v.problems = append(v.problems, f)
		}
	}
	if len(v.problems) == 0 { // Otherwise the services explain why the routes fail.
		v.problems = w.silentPorts()
	}
	switch {
	case len(v.problems) == 0:
		v.state = revisionWorking
		v.worksFor = w.now.Sub(latest(w.quietSince(), a.ProgressAt, w.timeline.FailedAt))
	case slices.ContainsFunc(v.problems, func(f finding) bool { return w.isOverdue(f, a) }):
		v.state = revisionFailed
	default:
		v.state = revisionStarting
	}
	return v
}

func notApplied() verdict {
	return verdict{state: revisionFailed, problems: []finding{found("", failed, projectreport.NotApplied, 0)}}
}

// isOverdue reports whether a problem has had its time to end without help.
func (w *world) isOverdue(f finding, a *attempt) bool {
	switch {
	case a.Phase == phaseDone && a.Outcome == project.Failed:
		return !w.hasMigratedSince(a.EndedAt) // The services may only have lacked that migration, so a retry follows.
	case f.severity == failing:
		return !w.now.Before(w.deadline(f, a))
	}
	return f.severity == failed
}

// deadline returns when a problem of the severity failing becomes a failure.
func (w *world) deadline(f finding, a *attempt) time.Time {
	startedAt := w.startedAt(a, f.Service)
	usual := latest(startedAt.Add(patience), w.timeline.Services[f.Service].FailingSince.Add(doubtTime))
	switch {
	case f.Cause == projectreport.PortSilent:
		due := latest(w.quietSince().Add(w.update.Watch), w.timeline.portFailingSince(f.Number))
		return latest(due.Add(doubtTime), w.endOfSlowStart())
	case f.Cause == projectreport.Unhealthy:
		return latest(usual, w.endOfSlowStart())
	case w.restartsAlone(a):
		return startedAt.Add(briefPatience)
	}
	return usual
}

// endOfSlowStart returns until when running containers may fail their health checks and their routes. While one of those
// has never passed, a service may be migrating, and the others may depend on it.
func (w *world) endOfSlowStart() time.Time {
	passedAt, all := w.timeline.lastPass()
	if all {
		return passedAt.Add(patience)
	}
	return latest(w.timeline.lastStart(), w.migratedAt()).Add(w.update.startTimeout())
}

// restartsAlone reports whether a service of a watched update keeps restarting, although the update has started no other
// service for which it could be waiting.
func (w *world) restartsAlone(a *attempt) bool {
	const severalRestarts = 3
	if w.update.State != projectreport.Watching || !a.requested() || a.Phase != phaseStarting {
		return false
	}
	restarts := func(c docker.Container) bool { return c.RestartCount >= severalRestarts && w.mayCrashAgain(&c) }
	awaited := func(c docker.Container) bool { return !c.Idle() && slices.Contains(a.Started, c.ID) && !restarts(c) }
	return slices.ContainsFunc(w.containers, restarts) && !slices.ContainsFunc(w.containers, awaited)
}

// startedAt returns when the start of a service has begun. That is when the attempt has last started a container, or when
// a migration of another service has ended after that.
func (w *world) startedAt(a *attempt, service string) time.Time {
	return latest(a.ProgressAt, w.migratedAt(), w.timeline.lastMigration(service))
}

func (w *world) hasMigratedSince(at time.Time) bool {
	return !w.migrates() && latest(w.migratedAt(), w.timeline.lastMigration("")).After(at)
}

// quietSince returns the time of the last event after which a watch begins again.
func (w *world) quietSince() time.Time {
	passedAt, _ := w.timeline.lastPass()
	since := latest(w.update.At, w.migratedAt(), passedAt)
	for _, last := range w.crashes {
		since = latest(since, last.At)
	}
	return since
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
