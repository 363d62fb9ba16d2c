package runner

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
)

// severity says how far a service is from working.
type severity int

const (
	works severity = iota
	// starting ends without help.
	starting
	// failing may end without help, as when a service restarts until its database answers.
	failing
	failed
)

// crashMemory is how long a restart counts against a running container.
const crashMemory = 15 * time.Second

// finding is the state of one service.
type finding struct {
	service string
	severity
	// reason continues the sentence "the service NAME".
	reason string
}

func (f finding) String() string { return "the service " + f.service + " " + f.reason }

// world is what the decisions about running containers depend on.
type world struct {
	*revision
	containers []docker.Container
	migrations migrations
	// stopped lists the services that the user has stopped.
	stopped []string
	now     time.Time
}

// judge returns the worst finding about a service.
func (w *world) judge(s *service) finding {
	containers, m := containersOf(s, w.containers), w.migrations[s.name]
	const again = ", and only a deploy runs it again"
	switch {
	case m.State == migrationSucceeded:
		return finding{service: s.name}
	case slices.Contains(w.stopped, s.name):
		return finding{s.name, failed, "has stopped on request; a deploy starts it again"}
	case m.State == migrationFailed:
		return finding{s.name, failed, fmt.Sprintf("has exited with code %d%s", m.ExitCode, again)}
	case m.State == migrationInterrupted:
		return finding{s.name, failed, "was interrupted" + again}
	case len(containers) < s.replicas:
		return finding{s.name, failed, fmt.Sprintf("has %d of %d containers", len(containers), s.replicas)}
	}
	if len(containersOf(s, detached(w.revision, w.containers))) > 0 {
		return finding{s.name, failed, "has lost its network, because the service " + strings.TrimPrefix(s.NetworkMode, "service:") + " has restarted"}
	}
	worst := finding{service: s.name}
	if m.State == migrationStarted {
		worst = finding{s.name, starting, "is still running"}
	}
	for i := range containers {
		if level, reason := judgeContainer(s, &containers[i], w.now); level > worst.severity {
			worst.severity, worst.reason = level, reason
		}
	}
	return worst
}

func judgeContainer(s *service, c *docker.Container, now time.Time) (severity, string) {
	const manyRestarts = 5
	restarted := c.RestartCount > 0 && now.Sub(c.State.StartedAt) < crashMemory
	switch status, health := c.State.Status, c.State.Health.Status; {
	case status == docker.Exited && c.State.ExitCode != 0:
		return failed, fmt.Sprintf("has exited with code %d", c.State.ExitCode)
	case status == docker.Exited && !s.oneShot:
		return failed, `has stopped; if it is a one-shot, give it restart: "no" and no ports`
	case status == docker.Exited:
		return works, ""
	case status == docker.Restarting:
		return failing, fmt.Sprintf("keeps restarting, last with exit code %d", c.State.ExitCode)
	case status == docker.Created:
		return failing, "has not started"
	case status != docker.Running:
		return failing, "is in the state " + string(status)
	case health == docker.Unhealthy:
		return failing, "is unhealthy"
	case restarted && c.RestartCount >= manyRestarts:
		return failing, "keeps restarting"
	case health == docker.Starting:
		return starting, "is not healthy yet"
	case restarted:
		return starting, "has just restarted"
	}
	return works, ""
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

// problems returns the findings about the services that do not work.
func (w *world) problems() (list []finding) {
	for _, s := range w.services {
		if f := w.judge(s); f.severity != works {
			list = append(list, f)
		}
	}
	return list
}

// endless warns of the migrations that are treated as workers.
func (w *world) endless() (warnings []string) {
	for _, s := range w.services {
		if w.migrations[s.name].State == migrationEndless {
			warnings = append(warnings, fmt.Sprintf(`the service %s has restart: "no", but still runs after a minute, so its result is unknown. `+
				"The check fails if it fails. If it is a worker, give it restart: unless-stopped.", s.name))
		}
	}
	return warnings
}
