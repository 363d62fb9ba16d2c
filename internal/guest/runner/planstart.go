//go:build linux

package runner

import (
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

const (
	// watchTime is how long a container without a health check must run before its start has succeeded.
	watchTime = 5 * time.Second
	// stopEventDelay is how long after a container's exit Docker can still report that someone has stopped it.
	stopEventDelay = 2 * time.Second
)

// startPlan is the next step of an attempt whose containers exist.
type startPlan struct {
	// start lists the containers whose dependencies are ready.
	start []docker.Container
	// outcome is empty while the attempt continues. The problems explain a failure or a wait.
	outcome  project.Outcome
	problems []finding
	// recheckAfter is when the plan can change without an event.
	recheckAfter time.Duration
}

// planStart decides which containers to start, and whether the verdict ends the attempt.
func planStart(w *world, a *attempt) (p startPlan) {
	p.recheckAfter = time.Second
	waiting := false
	for _, s := range w.services {
		switch due := w.due(s, a); {
		case slices.ContainsFunc(due, func(c docker.Container) bool { return w.mayBeStopped(&c, a) }):
			return startPlan{recheckAfter: time.Second}
		case len(due) > 0 && w.dependenciesReady(s, a):
			p.start = append(p.start, due...)
		case len(due) > 0:
			waiting = true
		}
	}
	v := decide(w, a)
	p.problems = slices.DeleteFunc(v.problems, func(f finding) bool { return f.Cause == projectreport.NotStarted && f.severity == starting })
	if w.update.startsAll(a) && len(v.stopped) > 0 {
		v.state = revisionFailed
		p.problems = append(p.problems, v.stopped...)
	}
	// One failure must not keep the services down that only wait for a healthy dependency.
	stillStarting := waiting && slices.ContainsFunc(p.problems, func(f finding) bool { return f.severity == starting })
	switch left := w.watchTimeLeft(); {
	case len(p.start) > 0 || stillStarting:
	case v.state == revisionFailed:
		p.outcome = project.Failed
	case waiting && len(p.problems) == 0:
		p.outcome, p.problems = project.Failed, w.withoutHealthCheck()
	case left > 0:
		p.recheckAfter = min(p.recheckAfter, left)
	case v.state == revisionWorking:
		p.outcome = project.Succeeded
	}
	return p
}

// mayBeStopped reports whether Docker can still report that the user has stopped a container.
func (w *world) mayBeStopped(c *docker.Container, a *attempt) bool {
	return c.State.FinishedAt.After(a.CreatedAt) && w.now.Sub(c.State.FinishedAt).Abs() < stopEventDelay
}

// watchTimeLeft returns the time until every container without a health check has run for watchTime.
func (w *world) watchTimeLeft() (longest time.Duration) {
	for _, s := range w.services {
		for _, c := range containersOf(s, w.containers) {
			left := watchTime - w.now.Sub(c.State.StartedAt)
			if c.State.Status == docker.Running && c.State.Health.Status == "" && left <= watchTime {
				longest = max(longest, left)
			}
		}
	}
	return longest
}

// due returns the containers of a service that the attempt still has to start.
func (w *world) due(s *service, a *attempt) []docker.Container {
	if m := w.migrations[s.name]; m.concluded() || m.Container != "" || slices.Contains(w.stopped, s.name) {
		return nil
	}
	return slices.DeleteFunc(containersOf(s, w.containers), func(c docker.Container) bool {
		succeeded := s.oneShot && !s.migration && c.State.Status == docker.Exited && c.State.ExitCode == 0
		return !c.Idle() || slices.Contains(a.Started, c.ID) || a.Trigger == byTimer && succeeded
	})
}

func (w *world) dependenciesReady(s *service, a *attempt) bool {
	for name, d := range s.DependsOn {
		other := w.service(name)
		if other == nil || other.replicas == 0 || slices.Contains(w.stopped, name) && d.Condition != whenCompleted {
			continue
		}
		// A migration that does not run again no longer waits for its database on behalf of the service.
		if len(w.due(other, a)) > 0 || w.migrations[name].State == migrationSucceeded && !w.dependenciesReady(other, a) {
			return false
		}
		if !w.meets(other, d.Condition) && (d.Required || w.judge(other).severity == starting) {
			return false
		}
	}
	return true
}

// meets reports whether a service that has been started meets a condition of depends_on.
func (w *world) meets(s *service, condition string) bool {
	switch condition {
	case whenCompleted:
		return w.migrations[s.name].State == migrationSucceeded
	case whenHealthy:
		containers := containersOf(s, w.containers)
		return len(containers) > 0 && !slices.ContainsFunc(containers, func(c docker.Container) bool {
			return c.State.Status != docker.Running || c.State.Health.Status != docker.Healthy
		})
	}
	return true
}

// withoutHealthCheck returns the working services for which others would wait for ever.
func (w *world) withoutHealthCheck() (list []finding) {
	for _, s := range w.services {
		for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
			if other := w.service(name); other != nil && !w.meets(other, s.DependsOn[name].Condition) {
				list = append(list, finding{projectreport.Finding{Cause: projectreport.ConditionUnmet, Service: name, Other: s.name}, failed})
			}
		}
	}
	return list
}
