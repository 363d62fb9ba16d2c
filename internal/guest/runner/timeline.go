//go:build linux

package runner

import (
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// timelineFile lasts until the next attempt that is no retry. Only the service writes it.
const timelineFile = "timeline.json"

// timeline is what a verdict must know about the past, and Docker does not keep.
type timeline struct {
	Revision string
	// Services has the services that have started, by name.
	Services map[string]progress
	// Routes has the routes of an open update.
	Routes []routeProgress
	// FailedAt is when the verdict was last a failure.
	FailedAt time.Time
}

// progress is the past of a service or a route.
type progress struct {
	// PassedAt is when it has first worked. FailingSince is zero while it works.
	PassedAt, FailingSince time.Time
	// StartedAt is the first start of a service, and MigratingAt is when it has last seemed to migrate in its entry point.
	// The first minute does not count for that, because the other services have that long anyway.
	StartedAt, MigratingAt time.Time
}

type routeProgress struct {
	routeAnswer
	progress
}

func (p *progress) note(passes bool, now time.Time) {
	switch {
	case passes && p.PassedAt.IsZero():
		p.PassedAt, p.FailingSince = now, time.Time{}
	case passes:
		p.FailingSince = time.Time{}
	case p.FailingSince.IsZero():
		p.FailingSince = now
	}
}

// extendTimeline adds the present to the timeline. The answers are nil unless the routes have just been probed.
func (w *world) extendTimeline(answers []routeAnswer) {
	if w.timeline.Revision != w.id {
		w.timeline = timeline{Revision: w.id}
	}
	w.noteRoutes(answers)
	services := map[string]progress{}
	for _, s := range w.services {
		p, known := w.timeline.Services[s.name]
		if slices.Contains(w.stopped, s.name) || !known && !w.runs(s.name) {
			continue
		}
		if !known {
			p.StartedAt = containersOf(s, w.containers)[0].State.StartedAt
		}
		p.note(w.judge(s).severity == works, w.now)
		services[s.name] = p
	}
	w.timeline.Services = services
	for name, p := range services {
		if w.now.Sub(p.StartedAt) >= patience && w.migratesInEntryPoint(w.service(name)) {
			p.MigratingAt = w.now
			services[name] = p
		}
	}
}

// noteRoutes counts a route that has not been probed as closed.
func (w *world) noteRoutes(answers []routeAnswer) {
	var routes []routeProgress
	for _, before := range w.update.expectedAnswers() {
		route := routeProgress{routeAnswer: routeAnswer{Route: before.Route}}
		if i := slices.IndexFunc(w.timeline.Routes, func(r routeProgress) bool { return r.Route == before.Route }); i >= 0 {
			route = w.timeline.Routes[i]
		}
		if i := slices.IndexFunc(answers, func(a routeAnswer) bool { return a.Route == before.Route }); i >= 0 {
			route.routeAnswer = answers[i]
		}
		route.note(!route.isWorseThan(before), w.now)
		routes = append(routes, route)
	}
	w.timeline.Routes = routes
}

// silentPorts returns a finding for each route that answers worse than before the update.
func (w *world) silentPorts() (list []finding) {
	for i := range w.timeline.Routes {
		route := &w.timeline.Routes[i]
		f := found("", failing, projectreport.PortSilent, route.Port)
		if route.Status != 0 {
			f.Other, f.Status = route.Host, route.Status
		}
		if !route.FailingSince.IsZero() && !slices.Contains(list, f) {
			list = append(list, f)
		}
	}
	return list
}

// migratesInEntryPoint reports whether a service that the watched update has changed seems to be busy with itself: it keeps
// running, its own health check or port has never passed, and no crash of a dependency explains that.
func (w *world) migratesInEntryPoint(s *service) bool {
	p := w.timeline.Services[s.name]
	if !w.update.tests(s.name) || s.migration || !w.runs(s.name) || w.now.Sub(p.StartedAt) >= w.update.startTimeout() {
		return false
	}
	crashing := w.crashingServices()
	if slices.Contains(crashing, s.name) || w.dependents(crashing)[s.name] != "" {
		return false
	}
	// A proxy answers with an error if its service is down.
	closed := func(r routeProgress) bool { return r.PassedAt.IsZero() && r.Status == 0 && s.publishes(r.Port) }
	return slices.ContainsFunc(w.timeline.Routes, closed) || p.PassedAt.IsZero() && slices.ContainsFunc(containersOf(s, w.containers), hasHealthCheck)
}

func hasHealthCheck(c docker.Container) bool { return c.State.Health.Status != "" }

func (t *timeline) lastStart() (at time.Time) {
	for _, p := range t.Services {
		at = latest(at, p.StartedAt)
	}
	return at
}

// lastMigration returns when a service other than the given one has last seemed to migrate in its entry point.
func (t *timeline) lastMigration(except string) (at time.Time) {
	for name, p := range t.Services {
		if name != except {
			at = latest(at, p.MigratingAt)
		}
	}
	return at
}

// lastPass returns when a service or a route has last worked for the first time, and whether all of them have worked.
func (t *timeline) lastPass() (at time.Time, all bool) {
	subjects := slices.Collect(maps.Values(t.Services))
	for i := range t.Routes {
		subjects = append(subjects, t.Routes[i].progress)
	}
	all = true
	for _, p := range subjects {
		at = latest(at, p.PassedAt)
		all = all && !p.PassedAt.IsZero()
	}
	return at, all
}

// portFailingSince returns since when the route of a port has failed that has done so for the longest time.
func (t *timeline) portFailingSince(port int) (at time.Time) {
	for i := range t.Routes {
		since := t.Routes[i].FailingSince
		if t.Routes[i].Port == port && !since.IsZero() && (at.IsZero() || since.Before(at)) {
			at = since
		}
	}
	return at
}
