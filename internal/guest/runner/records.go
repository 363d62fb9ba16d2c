//go:build linux

package runner

import (
	"context"
	"errors"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
)

// stoppedFile lists the services that the user has stopped. It is not part of the data, because a move ends only
// when all services run.
const stoppedFile = "stopped.json"

// look observes the active revision. It writes nothing.
func (r *Runner) look(ctx context.Context, afterOutage bool) (w *world, err error) {
	w = &world{now: r.now()}
	if w.revision, err = r.linked(active); err != nil || w.id == "" {
		return w, err
	}
	// The records come first, because the service stores a migration before it starts the container.
	stored, err := migrationsOf(w.revision)
	if err != nil {
		return nil, err
	}
	if w.stopped, err = readJSON[[]string](r.local(stoppedFile)); err != nil {
		return nil, err
	}
	w.timeline, _ = readJSON[timeline](r.run(timelineFile)) // The service replaces a damaged file.
	if w.containers, err = r.docker.Containers(ctx, w.name); err != nil {
		return nil, err
	}
	w.crashes, _ = readJSON[crashes](r.run(crashesFile)) // The next crash replaces a damaged file.
	w.update = w.lastUpdate()
	w.migrations = updateMigrations(w.revision, stored, w.containers, afterOutage, w.now)
	w.stopped = slices.DeleteFunc(w.stopped, w.runs)
	w.extendTimeline(nil)
	return w, nil
}

// runs reports whether a service has a container that is not idle.
func (w *world) runs(service string) bool {
	return slices.ContainsFunc(w.containers, func(c docker.Container) bool { return c.Service() == service && !c.OneOff() && !c.Idle() })
}

// record observes the active revision, and stores the results of migrations, the crashes and the user's stops. Docker closes its
// API before it stops containers, and the runner stops them only in a switch. Any other stop is therefore the user's.
func (r *Runner) record(ctx context.Context, a *attempt, exits []docker.Event, afterOutage bool) (*world, error) {
	w, err := r.look(ctx, afterOutage)
	if err != nil || w.id == "" {
		return w, err
	}
	for _, e := range exits {
		labels := e.Actor.Attributes
		s := w.service(labels[docker.LabelService])
		own := e.Action == docker.EventStop && s != nil && labels[docker.LabelProject] == w.name && labels[docker.LabelOneOff] != "True"
		if own && !a.CreatedAt.IsZero() && time.Unix(0, e.TimeNano).After(a.CreatedAt) && !w.runs(s.name) && !slices.Contains(w.stopped, s.name) {
			w.stopped = append(w.stopped, s.name)
			if m, started := w.migrations[s.name]; started { // A process can exit with 0 on a signal.
				w.migrations[s.name] = migration{State: migrationInterrupted, Before: m.Before}
			}
		}
	}
	// A full disk must not keep a project down. A migration that cannot be recorded does not start.
	w.noteCrashes(a, exits)
	_ = r.writeJSON(r.run(crashesFile), w.crashes)
	_ = r.adoptVolumes(w) // The switch, which depends on it, repeats it.
	if len(w.stopped) > 0 {
		_ = r.writeJSON(r.local(stoppedFile), w.stopped)
	} else {
		_ = r.remove(r.local(stoppedFile))
	}
	if err := r.writeJSON(w.file(migrationsFile), w.migrations); err != nil && afterOutage && !diskFull(err) {
		return nil, err
	}
	return w, nil
}

// follow observes the revision for which an attempt has created the containers. It probes the routes, extends the
// timeline, and rates the revision.
func (r *Runner) follow(ctx context.Context, a *attempt, exits []docker.Event) (*world, error) {
	answers := r.probeUpdate(ctx)
	w, err := r.record(ctx, a, exits, false)
	if err != nil || w.id == "" {
		return w, err
	}
	w.extendTimeline(answers)
	if decide(w, a).state == revisionFailed {
		w.timeline.FailedAt = w.now
	}
	// A full disk must not keep a project down.
	_ = r.writeJSON(r.run(timelineFile), w.timeline)
	_ = r.rate(ctx, w, a)
	return w, nil
}

// Stop stops the project's containers, so that Docker does not start them before the runner does.
func (r *Runner) Stop(ctx context.Context) error {
	a, err := r.status()
	if err != nil {
		return err
	}
	session, err := r.docker.Session(ctx)
	outage := session != a.Session || a.Phase == phaseStopped
	a.Phase = phaseStopped
	_ = r.clearPending() // The guest after a move must not skip a pull that was canceled. A full disk must not prevent the stop.
	saved := r.saveStatus(a)
	if err != nil {
		return saved // Without Docker, no container runs.
	}
	w, err := r.record(ctx, a, nil, outage)
	if err != nil {
		return errors.Join(saved, err)
	}
	return errors.Join(saved, r.stop(ctx, w.revision, w.containers))
}
