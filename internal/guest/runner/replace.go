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

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/guest/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/transfer"
	"socialweb.computer/infra-apiserver/internal/guest/verdict"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// A session pauses the services for a replacement, and records its backup. The service discards the data in its switch,
// or starts the paused services again if the session has ended too early.

// pauseLock returns the lock that a session holds for as long as it waits for its replacement.
func pauseLock(owner string) string { return "pause-" + owner + ".lock" }

func (u upload) isIn(replacements []project.Replacement) bool {
	return slices.ContainsFunc(replacements, func(r project.Replacement) bool { return r.Target.Key() == u.key })
}

// pause implements project.Pause.
func (s *session) pause(ctx context.Context, q *project.Request, log io.Writer) (err error) {
	if err := s.becomeOwner(); err != nil {
		return err
	}
	if err := s.awaitSwitch(ctx); err != nil {
		return err
	}
	if s.endPause == nil {
		if s.endPause, err = s.Lock(ctx, pauseLock(s.owner), filelock.Exclusive); err != nil {
			return err
		}
	}
	return s.asOwner(ctx, func(ctx context.Context) error {
		pending := &transfer.Replacement{Owner: s.owner, Revision: q.SecretID.Revision, Targets: q.Replacements, Fingerprints: map[string]string{}}
		if err := s.stopUsers(ctx, pending, log); err != nil {
			return err
		}
		if err := s.recordSuccessors(pending); err != nil {
			return err
		}
		time.Sleep(transfer.TimestampTick)
		for i := range pending.Targets {
			t := &pending.Targets[i].Target
			fingerprint, err := s.store().Fingerprint(ctx, *t)
			if err != nil {
				return fmt.Errorf("%s was not replaced, because %w", t.Describe(), err)
			}
			pending.Fingerprints[t.Key()] = fingerprint
		}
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
	if earlier := r.store().Pending(); earlier != nil && earlier.Begun {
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

// recordBackup allows the session's replacement, if the backup has the present data.
func (s *session) recordBackup(ctx context.Context, q *project.Request) error {
	pending := s.store().Pending()
	if pending == nil || pending.Owner != s.owner {
		return errOvertaken
	}
	if q.Backup == "" || q.SecretID.Revision != pending.Revision {
		return errors.New("no data is replaced without a backup")
	}
	if err := s.store().Verify(ctx, pending); err != nil {
		return err
	}
	pending.Backup, pending.BackedUpAt = q.Backup, s.now()
	return s.store().SavePending(pending)
}

// replaceData discards the data that the user has named for a revision. Any other deploy cancels that instruction.
func (r *Runner) replaceData(ctx context.Context, a *verdict.Attempt, old, v *revision, log io.Writer) error {
	if r.store().Pending() == nil { // A restart must not wait for the lock.
		return nil
	}
	unlock, err := r.Lock(ctx, transfer.LockName, filelock.Exclusive)
	if err != nil {
		return err
	}
	defer unlock()
	pending := r.store().Pending()
	switch {
	case pending == nil:
		return nil
	case pending.Begun:
	case pending.Backup != "" && pending.Revision == v.id:
		if err := r.beginReplacement(ctx, old, pending); err != nil {
			return errors.Join(err, r.endReplacement(pending))
		}
	case a.Requested():
		return r.endReplacement(pending)
	default:
		return nil
	}
	for i := range pending.Targets {
		t := &pending.Targets[i].Target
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

// resumeAbandoned cancels a replacement whose session has ended, unless its Secret may still arrive. It schedules the retry that
// starts the paused services.
func (r *Runner) resumeAbandoned(a *verdict.Attempt) error {
	if r.store().Pending() == nil || a.Phase != verdict.PhaseDone {
		return nil
	}
	unlock, err := r.TryLock(transfer.LockName, filelock.Exclusive)
	if unlock == nil {
		return err
	}
	defer unlock()
	pending := r.store().Pending()
	if pending == nil || pending.Begun || r.now().Sub(pending.BackedUpAt).Abs() < deliveryTimeout {
		return nil
	}
	release, err := r.TryLock(pauseLock(pending.Owner), filelock.Shared)
	if release == nil {
		return err
	}
	defer release()
	if a.Outcome == project.Succeeded {
		r.conclude(a, project.Failed, "a deploy has ended before it could replace the data")
	}
	a.RetryAt, a.AfterPause = r.now(), true
	if err := r.saveStatus(a); err != nil {
		return err
	}
	return r.endReplacement(pending)
}
