//go:build linux

package runner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// severity says how far a service is from working.
type severity int

const (
	works severity = iota
	// starting ends without help.
	starting
	// failing may end without help before its deadline, as when a service restarts until its database answers.
	failing
	failed
)

// crashMemory is how long a restart counts against a running container.
const crashMemory = 15 * time.Second

// finding is the state of one service.
type finding struct {
	projectreport.Finding
	severity
}

func found(service string, level severity, cause projectreport.Cause, number int) finding {
	return finding{projectreport.Finding{Service: service, Cause: cause, Number: number}, level}
}

// reported puts the services last that have not started, because they usually wait for one of the others.
func reported(problems []finding) projectreport.Findings {
	var causes, waiting projectreport.Findings
	for _, f := range problems {
		if f.Cause == projectreport.NotStarted {
			waiting = append(waiting, f.Finding)
		} else {
			causes = append(causes, f.Finding)
		}
	}
	return append(causes, waiting...)
}

// world is what the decisions about running containers depend on.
type world struct {
	*revision
	containers []docker.Container
	migrations migrations
	// stopped lists the services that the user has stopped.
	stopped  []string
	crashes  crashes
	timeline timeline
	update   update
	now      time.Time
}

// judge returns the worst finding about a service.
func (w *world) judge(s *service) (worst finding) {
	containers, m := containersOf(s, w.containers), w.migrations[s.name]
	switch {
	case m.State == migrationSucceeded:
		return finding{}
	case slices.Contains(w.stopped, s.name):
		return found(s.name, failed, projectreport.Stopped, 0)
	case m.State == migrationFailed:
		return found(s.name, failed, projectreport.MigrationFailed, m.ExitCode)
	case m.State == migrationInterrupted:
		return found(s.name, failed, projectreport.MigrationInterrupted, 0)
	case len(containers) < s.replicas:
		return found(s.name, failed, projectreport.ContainerMissing, s.replicas-len(containers))
	case len(containersOf(s, detached(w.revision, w.containers))) > 0:
		return finding{projectreport.Finding{Cause: projectreport.NetworkLost, Service: s.name, Other: strings.TrimPrefix(s.NetworkMode, "service:")}, failed}
	case m.State == migrationStarted:
		worst = found(s.name, starting, projectreport.MigrationRuns, 0)
	}
	for i := range containers {
		c := &containers[i]
		if level, cause := w.judgeContainer(s, c); level > worst.severity {
			worst = found(s.name, level, cause, cmp.Or(c.State.ExitCode, w.crashes[c.ID].ExitCode))
		}
	}
	return worst
}

func (w *world) judgeContainer(s *service, c *docker.Container) (severity, projectreport.Cause) {
	switch status := c.State.Status; {
	case w.update.tests(s.name) && w.mayCrashAgain(c) && !w.crashes[c.ID].Early && !w.keepsRestarting(c):
		return failed, projectreport.Crashed
	case w.isFallenBystander(c):
		return failing, projectreport.Exited
	case status == docker.Exited && c.State.ExitCode != 0:
		return failed, projectreport.Exited
	case status == docker.Exited && !s.oneShot:
		return failed, projectreport.Finished
	case status == docker.Exited:
		return works, ""
	case status == docker.Restarting && c.RestartCount <= 1 && c.State.ExitCode != 0:
		return failing, projectreport.Crashed
	case status == docker.Restarting:
		return failing, projectreport.Restarting
	case status == docker.Created:
		return failing, projectreport.NotStarted
	case status != docker.Running:
		return failing, projectreport.NotRunning
	}
	return w.judgeRunning(c)
}

func (w *world) judgeRunning(c *docker.Container) (severity, projectreport.Cause) {
	switch health := c.State.Health.Status; {
	case w.keepsRestarting(c):
		return failing, projectreport.Restarting
	case w.loops(c):
		return failing, projectreport.CrashLoop
	case health == docker.Unhealthy:
		return failing, projectreport.Unhealthy
	case w.hasJustRestarted(c) && w.update.isOpen() && w.mayCrashAgain(c):
		return starting, projectreport.Crashed
	case health == docker.Starting:
		return starting, projectreport.NotHealthyYet
	case w.hasJustRestarted(c):
		return starting, projectreport.Restarted
	}
	return works, ""
}

func (w *world) hasJustRestarted(c *docker.Container) bool {
	return c.RestartCount > 0 && w.now.Sub(c.State.StartedAt) < crashMemory
}

func (w *world) keepsRestarting(c *docker.Container) bool {
	const manyRestarts = 5
	return c.RestartCount >= manyRestarts && w.hasJustRestarted(c)
}

// detached returns the running containers that have joined the network of a container which has restarted since.
// Docker leaves them without a network.
func detached(v *revision, all []docker.Container) (list []docker.Container) {
	for _, s := range v.services {
		name, joins := strings.CutPrefix(s.NetworkMode, "service:")
		for _, c := range containersOf(s, all) {
			newer := func(other docker.Container) bool {
				return other.Service() == name && !other.OneOff() && other.State.StartedAt.After(c.State.StartedAt)
			}
			if joins && !s.migration && !c.Idle() && slices.ContainsFunc(all, newer) {
				list = append(list, c)
			}
		}
	}
	return list
}

// endless warns of the migrations that are treated as workers.
func (w *world) endless() (warnings []string) {
	for _, s := range w.services {
		if w.migrations[s.name].State == migrationEndless {
			warnings = append(warnings, fmt.Sprintf(`the service %s has restart: "no", but still runs after a minute, so its result is unknown. `+
				"The check fails if it fails, and a restart or a move before its end runs it again. If it is a migration, let another service wait for it "+
				"with service_completed_successfully. If it is a worker, give it restart: unless-stopped.", s.name))
		}
	}
	return warnings
}
