//go:build linux

package runner

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// migrationsFile is in the directory of a revision, so a backup has the migrations that match its data.
const migrationsFile = "migrations.json"

// migrations has the state of each migration that has been started since its revision was activated.
type migrations map[string]migration

type migration struct {
	State    migrationState `json:"state"`
	ExitCode int            `json:"exitCode,omitempty"`
	// Container is the container that was started. Before is its last start that the state accounts for, so a later
	// one is either the start that the runner has asked for, or the user's.
	Container string    `json:"container,omitempty"`
	Before    time.Time `json:"before,omitzero"`
}

type migrationState string

const (
	// migrationStarted is stored before the start, so that no crash can repeat the migration.
	migrationStarted   migrationState = "Started"
	migrationSucceeded migrationState = "Succeeded"
	migrationFailed    migrationState = "Failed"
	// migrationInterrupted means that the result is unknown, as after a restart of the guest.
	migrationInterrupted migrationState = "Interrupted"
	// migrationEndless has run so long that it is probably a worker. It starts again after an outage.
	migrationEndless migrationState = "Endless"
)

// endlessAfter is how long a deploy waits for a migration on which nothing depends.
const endlessAfter = time.Minute

func (m migration) concluded() bool {
	return m.State == migrationSucceeded || m.State == migrationFailed || m.State == migrationInterrupted
}

// migrationsOf returns nil for a revision that the script has activated.
func migrationsOf(v *revision) (migrations, error) {
	return readJSON[migrations](v.file(migrationsFile))
}

// updateMigrations returns the records after an observation. If Docker or the project has been down since the last
// one, an exit code says nothing, because the outage may have caused the exit.
func updateMigrations(v *revision, stored migrations, all []docker.Container, afterOutage bool, now time.Time) migrations {
	updated := migrations{}
	for _, s := range v.services {
		if !s.migration {
			continue
		}
		containers, m := containersOf(s, all), stored[s.name]
		switch {
		case len(containers) == 0:
		case stored == nil && containers[0].State.Status == docker.Exited: // The script has run it.
			m = concludeMigration(containers)
		case m.concluded() && !afterOutage && containers[0].State.StartedAt.After(m.Before): // The user has run it by hand.
			m = migration{State: migrationStarted, Container: containers[0].ID}
		}
		if !m.concluded() {
			m = m.follow(s, containers, afterOutage, now)
		}
		if m.concluded() && len(containers) > 0 {
			m.Before = containers[0].State.StartedAt
		}
		if m.State != "" {
			updated[s.name] = m
		}
	}
	return updated
}

// follow returns the next state of a migration that has not concluded.
func (m migration) follow(s *service, containers []docker.Container, afterOutage bool, now time.Time) migration {
	running := slices.IndexFunc(containers, func(c docker.Container) bool { return !c.Idle() })
	own := slices.IndexFunc(containers, func(c docker.Container) bool { return c.ID == m.Container })
	switch {
	case running >= 0:
		if m.State == "" || own < 0 {
			m = migration{State: migrationStarted, Container: containers[running].ID}
		}
		if !s.awaited && now.Sub(containers[running].State.StartedAt) >= endlessAfter {
			m.State = migrationEndless
		}
		return m
	case m.State == "":
		return m
	case m.State == migrationEndless && (afterOutage || own < 0):
		return migration{State: migrationEndless}
	case afterOutage || own < 0:
		return migration{State: migrationInterrupted}
	case containers[own].State.StartedAt.Equal(m.Before): // The start has failed, so nothing has run.
		return migration{}
	}
	return concludeMigration(containers)
}

func concludeMigration(containers []docker.Container) migration {
	for i := range containers {
		switch state := containers[i].State; {
		case state.Status != docker.Exited:
			return migration{State: migrationInterrupted}
		case state.ExitCode != 0:
			return migration{State: migrationFailed, ExitCode: state.ExitCode}
		}
	}
	return migration{State: migrationSucceeded}
}

func containersOf(s *service, all []docker.Container) (own []docker.Container) {
	for i := range all {
		if all[i].Service() == s.name && !all[i].OneOff() {
			own = append(own, all[i])
		}
	}
	return own
}

// migrates reports whether a migration runs as a service of its own, or in the entry point of another one.
func (w *world) migrates() bool {
	return w.runsMigration() || slices.ContainsFunc(w.services, w.migratesInEntryPoint)
}

// runsMigration reports whether a migration runs. One that seems endless counts if it has ended in the revision before.
func (w *world) runsMigration() bool {
	for name, m := range w.migrations {
		if m.State == migrationStarted || w.runs(name) && w.update.Earlier[name].State == migrationSucceeded {
			return true
		}
	}
	return false
}

// mayMigrate is like migrates, but gives the benefit of the doubt to every service that was not a worker before.
func (w *world) mayMigrate() bool {
	return w.migrates() || slices.ContainsFunc(w.services, func(s *service) bool {
		return s.migration && w.runs(s.name) && w.update.Earlier[s.name].State != migrationEndless
	})
}

// migratedAt returns when the last migration has ended in this guest, or the zero time.
func (w *world) migratedAt() (at time.Time) {
	for i := range w.containers {
		if c := &w.containers[i]; !c.OneOff() && w.migrations[c.Service()].concluded() {
			at = latest(at, c.State.FinishedAt)
		}
	}
	return at
}

// keptMigrations returns the records with which a revision begins. The migrations without a record then run.
func keptMigrations(old, v *revision, now time.Time) (migrations, error) {
	kept := migrations{}
	switch v.lastUpdate().Kind {
	case project.Revert: // The revision has worked, so all of its migrations have succeeded.
		stored, err := migrationsOf(v)
		for _, s := range v.services {
			if s.migration && stored[s.name].State == migrationEndless {
				kept[s.name] = migration{State: migrationEndless}
			} else if s.migration {
				kept[s.name] = migration{State: migrationSucceeded, Before: now}
			}
		}
		return kept, err
	case project.Pull:
		stored, err := migrationsOf(old)
		for _, change := range changes(old, v, facts{}) {
			if m, ran := stored[change.Service]; ran && change.Action == project.Run {
				kept[change.Service] = m
			}
		}
		return kept, err
	}
	return kept, nil
}
