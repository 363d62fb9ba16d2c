//go:build linux

package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/compose/docker"
	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/compose/transfer"
	"socialweb.computer/infra-apiserver/internal/compose/verdict"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// A session pauses the services for a replacement, and records its backup. The service discards the data in its switch,
// or starts the paused services again. [transfer.Replacement] has the states.

var errCanceled = errors.New("no data was replaced, because another deploy has begun, or because this one was silent for too long: run the command again")

// cancelTimeout limits how long a deploy waits for the service to end an earlier replacement.
const cancelTimeout = 30 * time.Second

func (u upload) isIn(replacements []project.Replacement) bool {
	return slices.ContainsFunc(replacements, func(r project.Replacement) bool { return r.Target.Key() == u.key })
}

// handleReplacement answers the operations on a replacement as a whole.
func (s *session) handleReplacement(ctx context.Context, q *project.Request, log io.Writer) (none project.Result, _ error) {
	switch q.Operation {
	case project.Cancel:
		return s.cancelEarlier(ctx)
	case project.Pause:
		return none, s.pause(ctx, q, log)
	case project.Renew:
		return none, s.renew(ctx, func(context.Context, *transfer.Replacement) error { return nil })
	case project.Conclude:
		return none, s.store().Conclude(q.Replaced)
	}
	return s.audit(), nil
}

// cancelEarlier implements project.Cancel.
func (s *session) cancelEarlier(ctx context.Context) (none project.Result, _ error) {
	if err := s.cancel(ctx, ""); err != nil {
		return none, err
	}
	for deadline := s.now().Add(cancelTimeout); s.serviceRuns(); {
		a, _ := s.status() // The update reports the error.
		waits := s.store().Pending() != nil && s.now().Before(deadline)
		fills := a.Phase == verdict.PhaseSwitching && !s.store().Replaced().IsZero()
		if !waits && !fills {
			break
		}
		if err := s.sleep(ctx, pollInterval); err != nil {
			return none, err
		}
	}
	return s.audit(), nil
}

// cancel cancels the replacement of a session, unless it has begun to discard. The owner "" stands for any session.
func (r *Runner) cancel(ctx context.Context, owner string) error {
	if r.store().Pending() == nil { // A deploy must not wait for the lock.
		return nil
	}
	unlock, err := r.Lock(ctx, transfer.LockName, filelock.Exclusive)
	if err != nil {
		return err
	}
	defer unlock()
	pending := r.store().Pending()
	if state := pending.State(); state != transfer.Paused && state != transfer.BackedUp || owner != "" && owner != pending.Owner {
		return nil
	}
	pending.Canceled = true
	return r.store().SavePending(pending)
}

// pause implements project.Pause.
func (s *session) pause(ctx context.Context, q *project.Request, log io.Writer) error {
	if err := s.becomeOwner(); err != nil {
		return err
	}
	if err := s.awaitSwitch(ctx); err != nil {
		return err
	}
	s.paused = true
	return s.asOwner(ctx, func(ctx context.Context) error {
		pending := &transfer.Replacement{
			Owner: s.owner, Revision: q.SecretID.Revision, Targets: q.Replacements, Fingerprints: map[string]string{}, RenewedAt: s.now(),
		}
		if err := s.stopUsers(ctx, pending, log); err != nil {
			return err
		}
		if err := s.recordSuccessors(pending); err != nil {
			return err
		}
		time.Sleep(transfer.TimestampTick)
		targets := project.Discarded(pending.Targets)
		for i := range targets {
			t := &targets[i].Target
			fingerprint, err := s.store().Fingerprint(ctx, *t)
			if err != nil {
				return fmt.Errorf("%s was not replaced, because %w", t.Describe(), err)
			}
			pending.Fingerprints[t.Key()] = fingerprint
		}
		pending.RenewedAt = s.now()
		return s.store().SavePending(pending)
	})
}

// renew applies a change to the session's pause, and extends its lease.
func (s *session) renew(ctx context.Context, change func(context.Context, *transfer.Replacement) error) error {
	return s.asOwner(ctx, func(ctx context.Context) error {
		pending := s.store().Pending()
		if pending.State() != transfer.Paused || pending.Owner != s.owner {
			return errCanceled
		}
		if err := change(ctx, pending); err != nil {
			return err
		}
		pending.RenewedAt = s.now()
		return s.store().SavePending(pending)
	})
}

// recordSuccessors writes the successorFile of each small mount that a staged revision replaces.
func (r *Runner) recordSuccessors(pending *transfer.Replacement) error {
	if !slices.ContainsFunc(pending.Targets, func(t project.Replacement) bool { return t.Target.Version == 0 }) {
		return nil
	}
	v, err := r.revision(pending.Revision)
	if err != nil {
		return err
	}
	for _, u := range v.uploads {
		if u.version > 0 || !u.isIn(pending.Targets) {
			continue
		}
		if err := r.Write(r.successorFile(u.key), []byte(u.digest)); err != nil {
			return err
		}
	}
	return nil
}

// awaitSwitch waits until the service creates no containers.
func (r *Runner) awaitSwitch(ctx context.Context) error {
	for {
		a, err := r.status()
		if err != nil || a.Phase != verdict.PhaseStaging && a.Phase != verdict.PhaseSwitching || !r.serviceRuns() {
			return err
		}
		if err := r.sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// stopUsers stores a new replacement with the services that use its targets, and then stops them.
func (r *Runner) stopUsers(ctx context.Context, pending *transfer.Replacement, log io.Writer) error {
	if earlier := r.store().Pending(); earlier.State() == transfer.Discarding {
		return errors.New("the guest is still replacing data for an earlier deploy: run the command again")
	} else if earlier != nil {
		pending.Paused = earlier.Paused
	}
	w, err := r.look(ctx, false)
	if err != nil {
		return err
	}
	containers, err := r.usersOf(ctx, w.revision, pending)
	if err != nil {
		return err
	}
	for i := range containers {
		if name := containers[i].Service(); !containers[i].OneOff() && !slices.Contains(w.Stopped, name) && !slices.Contains(pending.Paused, name) {
			pending.Paused = append(pending.Paused, name)
		}
	}
	if err := r.store().SavePending(pending); err != nil {
		return err
	}
	if len(pending.Paused) > 0 {
		fmt.Fprintln(log, "Stopping", strings.Join(pending.Paused, ", "))
	}
	return r.stop(context.WithoutCancel(ctx), w.revision, containers) // Docker would complete the stop anyway.
}

// usersOf returns the containers that mount a target of a replacement, whether or not they run.
func (r *Runner) usersOf(ctx context.Context, v *revision, pending *transfer.Replacement) ([]docker.Container, error) {
	if v.id == "" {
		return nil, nil
	}
	o, err := r.observe(ctx, v)
	shows := func(m docker.Mount) bool {
		return slices.ContainsFunc(pending.Targets, func(t project.Replacement) bool { return o.shows(m, &t.Target) })
	}
	return slices.DeleteFunc(o.containers, func(c docker.Container) bool { return !slices.ContainsFunc(c.Mounts, shows) }), err
}

// expectReplacement allows the session's replacement, if the backup has the present data. It cancels that of any other session.
func (s *session) expectReplacement(ctx context.Context, q *project.Request) error {
	if !s.paused {
		if err := s.cancel(ctx, ""); err != nil || len(q.Replacements) == 0 {
			return err
		}
		return s.store().RecordReplaced(q.Replacements, "") // Its targets are empty.
	}
	return s.renew(ctx, func(ctx context.Context, pending *transfer.Replacement) error {
		if q.Backup == "" || q.SecretID.Revision != pending.Revision {
			return errors.New("no data is replaced without a backup")
		}
		pending.Backup = q.Backup
		return s.store().Verify(ctx, pending)
	})
}

// replaceData discards the data that the user has named for a revision.
func (r *Runner) replaceData(ctx context.Context, old, v *revision, log io.Writer) error {
	if r.store().Pending() == nil { // A restart must not wait for the lock.
		return nil
	}
	unlock, err := r.Lock(ctx, transfer.LockName, filelock.Exclusive)
	if err != nil {
		return err
	}
	defer unlock()
	pending := r.store().Pending()
	switch state := pending.State(); {
	case state == transfer.Canceled:
		return r.endReplacement(pending)
	case state == transfer.BackedUp && pending.Revision == v.id:
		if err := r.beginReplacement(ctx, old, pending); err != nil {
			return errors.Join(err, r.endReplacement(pending))
		}
	case state != transfer.Discarding:
		return nil
	}
	if err := r.store().RecordReplaced(nil, pending.Backup); err != nil { // A move can end the operation at any of the next steps.
		return err
	}
	targets := project.Discarded(pending.Targets)
	for i := range targets {
		t := &targets[i].Target
		fmt.Fprintln(log, "Replacing the data of", t.Describe())
		if t.Version > 0 {
			continue
		}
		if err := r.markIncomplete(t.Key(), noUpload); err != nil {
			return err
		}
	}
	if err := r.store().Discard(ctx, pending); err != nil {
		return err
	}
	if old.id == v.id { // Its migrations have run on the discarded data.
		if err := r.WriteJSON(v.file(migrationsFile), verdict.Migrations{}); err != nil {
			return err
		}
	}
	return r.endReplacement(pending)
}

// beginReplacement makes sure that nothing has written to the targets since their backup, and that nothing does.
func (r *Runner) beginReplacement(ctx context.Context, old *revision, pending *transfer.Replacement) error {
	containers, err := r.usersOf(ctx, old, pending)
	if err != nil {
		return err
	}
	if err := r.stop(ctx, old, containers); err != nil {
		return err
	}
	if err := r.store().Verify(ctx, pending); err != nil {
		return err
	}
	begun := *pending
	begun.Begun = true
	return r.store().SavePending(&begun)
}

// endReplacement lets the paused services start again. The caller holds transfer.LockName.
func (r *Runner) endReplacement(pending *transfer.Replacement) error {
	stopped, _ := statedir.ReadJSON[[]string](r.Local(stoppedFile)) // look reports the error.
	if err := r.saveStopped(slices.DeleteFunc(stopped, func(name string) bool { return slices.Contains(pending.Paused, name) })); err != nil {
		return err
	}
	for i := range pending.Targets {
		if err := r.Remove(r.successorFile(pending.Targets[i].Target.Key())); err != nil {
			return err
		}
	}
	return r.store().ForgetPending()
}

// resumeCanceled ends a replacement that was canceled, or whose lease has ended. It schedules the retry that starts the paused services.
func (r *Runner) resumeCanceled(a *verdict.Attempt) error {
	if r.store().Pending() == nil || a.Phase != verdict.PhaseDone {
		return nil
	}
	unlock, err := r.TryLock(transfer.LockName, filelock.Exclusive)
	if unlock == nil {
		return err
	}
	defer unlock()
	pending := r.store().Pending()
	switch pending.State() {
	case transfer.None, transfer.Discarding:
		return nil
	case transfer.Paused, transfer.BackedUp:
		if r.now().Sub(pending.RenewedAt).Abs() < project.PauseLease {
			return nil
		}
	}
	if a.Outcome == project.Succeeded {
		r.conclude(a, project.Failed, "a deploy has ended before it could replace the data")
	}
	a.RetryAt, a.AfterPause = r.now(), true
	if err := r.saveStatus(a); err != nil {
		return err
	}
	return r.endReplacement(pending)
}
