//go:build linux

package runner

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// updateFile is in the directory of a revision, beside its pins. It is written before the Secret, and applies only while the
// Secret has that revision, so neither a plugin that dies nor a concurrent one can make it wrong.
const updateFile = "update.json"

// update says how a revision was deployed.
type update struct {
	Kind project.Kind `json:"kind,omitempty"`
	// The remaining fields are empty unless the update rolls back on a failure, or is such a rollback.
	State projectreport.UpdateState `json:"state,omitempty"`
	Watch time.Duration             `json:"watch,omitempty"`
	// At, StartTimeout and Unchanged are absent from the records of 1ca4344c. At is when the update was requested.
	At           time.Time     `json:"at,omitzero"`
	StartTimeout time.Duration `json:"startTimeout,omitempty"`
	// Unchanged names the services that have the same image, settings and files as in Target.
	Unchanged []string `json:"unchanged,omitempty"`
	// Target is the revision to return to, and Backup has its data.
	Target string `json:"target,omitempty"`
	Backup string `json:"backup,omitempty"`
	// Earlier, Stopped and Answers describe the migrations, the services and the routes before the update.
	Earlier migrations    `json:"earlier,omitempty"`
	Stopped []string      `json:"stopped,omitempty"`
	Answers []routeAnswer `json:"answers,omitempty"`
	// Failure says why the new revision has not passed its watch.
	Failure projectreport.Findings `json:"failure,omitempty"`
}

func (v *revision) lastUpdate() update {
	u, _ := readJSON[update](v.file(updateFile)) // Without the record, nothing is rolled back.
	return u
}

func (f files) updateOf(id string) update { return (&revision{dir: f.state(id)}).lastUpdate() }

// isOpen reports whether the revision has yet to show that it works as the one before the update did.
func (u *update) isOpen() bool { return u.State != "" && u.State != projectreport.RolledBack }

// tests reports whether the update is being watched, and has changed a service.
func (u *update) tests(service string) bool {
	return u.State == projectreport.Watching && !slices.Contains(u.Unchanged, service)
}

// expectedAnswers returns how the routes must answer for the revision to work.
func (u *update) expectedAnswers() []routeAnswer {
	if !u.isOpen() {
		return nil
	}
	return u.Answers
}

// startTimeout returns how long a container that keeps running has to pass its health check and its routes.
func (u *update) startTimeout() time.Duration {
	switch {
	case !u.isOpen():
		return project.DefaultStartTimeout
	case u.StartTimeout > 0:
		return u.StartTimeout
	case u.Watch != project.DefaultWatch: // The user of an earlier plugin has typed it.
		return u.Watch
	}
	return project.DefaultStartTimeout
}

// probeInterval is longer for an update that has remained open, because services log each request.
func (u *update) probeInterval(now time.Time) time.Duration {
	if now.Sub(u.At) > u.startTimeout()+u.Watch {
		return doubtTime / 2
	}
	return watchInterval
}

// isDisturbedBy reports whether the user has stopped a service since the update, so that a verdict says nothing about it.
func (u *update) isDisturbedBy(v verdict) bool {
	return slices.ContainsFunc(v.stopped, func(f finding) bool { return !slices.Contains(u.Stopped, f.Service) })
}

// isPassedBy reports whether the verdict on a working revision ends an open update.
func (u *update) isPassedBy(v verdict) bool {
	watched := u.State != projectreport.Watching || v.worksFor >= u.Watch
	return u.isOpen() && watched && !u.isDisturbedBy(v)
}

// passed returns what remains of the record once its revision works.
func (u *update) passed() update {
	if u.Kind != project.Revert {
		return update{Kind: u.Kind}
	}
	rest := *u
	rest.State = projectreport.RolledBack
	return rest
}

func (u *update) keepsStopped() bool { return u.Kind == project.Pull || u.Kind == project.Revert }

// startsAll reports whether an attempt also starts the services that the user has stopped.
func (u *update) startsAll(a *attempt) bool { return a.requested() && !u.keepsStopped() }

// recordUpdate prepares the data for the switch to a staged revision.
func (r *Runner) recordUpdate(ctx context.Context, q *project.Request) error {
	v, err := r.revision(q.SecretID.Revision)
	if errors.Is(err, fs.ErrNotExist) { // The first revision is not staged.
		return nil
	} else if err != nil {
		return err
	}
	// The plugin declares these paths before it writes the Secret, and a backup reports a missing one.
	if err := errors.Join(r.createDirectories(v), r.clearPending()); err != nil {
		return err
	}
	secret, _ := r.readSecret() // Without a Secret, there is no update to undo.
	from, u := secret.ID().Revision, update{Kind: q.Kind}
	if err := r.accept(ctx, v); err != nil {
		return err
	}
	if q.Kind == project.Revert || q.Kind == project.Rollback {
		if err := r.reject(ctx, from, v); err != nil {
			return err
		}
	}
	if q.Kind == project.Pull && from != r.revisionOf(active) { // The Secret has more changes, which have never been applied.
		u.Kind = project.Deploy
	}
	switch {
	case q.Kind == project.Revert:
		u = r.updateOf(from)
		u.Kind, u.State, u.Target = project.Revert, projectreport.RollingBack, ""
		u.At = r.now()
	case q.Watch > 0:
		if err := r.prepareWatch(ctx, q, v, &u); err != nil {
			return err
		}
	case !u.keepsStopped():
		return r.remove(v.file(updateFile))
	}
	return r.writeJSON(v.file(updateFile), u)
}

// prepareWatch adds to the record of an update how the project has worked before it.
func (r *Runner) prepareWatch(ctx context.Context, q *project.Request, v *revision, u *update) error {
	w, err := r.look(ctx, false)
	if err != nil {
		return err
	}
	target, err := r.linked(good)
	if err != nil {
		return err
	}
	u.State, u.At = projectreport.Watching, r.now()
	u.Watch, u.StartTimeout = q.Watch, q.StartTimeout
	u.Earlier, u.Stopped = w.migrations, w.stopped
	u.Answers = r.probeAll(ctx, q.Routes)
	if target.id != "" && target.id != v.id {
		u.Target, u.Backup = target.id, text(target.file("backup"))
		u.Unchanged = unchangedServices(target, v)
	}
	return r.reserveSpace()
}

// reserveFile occupies reserveSize bytes during a watch, so that a revision which fills the disk leaves room for its rollback.
const reserveFile, reserveSize = "reserve", 16 << 20

func (f files) reserveSpace() error {
	file, err := os.OpenFile(f.local(reserveFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err = unix.Fallocate(int(file.Fd()), 0, 0, reserveSize); errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, file.Close())
}

// forgetRollback ends the warning about a rollback to the active revision, unless that rollback is unfinished or has failed.
func (f files) forgetRollback(state projectreport.UpdateState) error {
	if state != projectreport.RolledBack {
		return nil
	}
	return f.remove(f.state(active, updateFile))
}
