package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// This file has the steps that send files and replace data. An unattended rollout neither cancels nor concludes a replacement,
// because nobody reads its output.

// PlanFiles compares Files with the guest, and sets the versions of their targets.
func (r *Rollout) PlanFiles(ctx context.Context, dryRun bool) error {
	operation := project.Cancel
	if dryRun {
		operation = project.Audit
	}
	if err := r.readEarlier(ctx, operation); err != nil {
		return err
	}
	return r.Files.Plan(ctx, r.requireWithData)
}

// cancelEarlier cancels a replacement that has not begun to discard.
func (r *Rollout) cancelEarlier(ctx context.Context) error {
	if r.Unattended {
		return nil
	}
	return r.readEarlier(ctx, project.Cancel)
}

func (r *Rollout) readEarlier(ctx context.Context, operation project.Operation) error {
	result, err := r.require(ctx, project.Request{Operation: operation})
	if err == nil {
		r.Files.Earlier = result.Replaced
	}
	return err
}

// supply gives the guest the images and the files that the Secret lacks.
func (r *Rollout) supply(ctx context.Context) error {
	if err := r.Project.Build(ctx); err != nil {
		return err
	}
	err := r.Files.Send(ctx, r.requireWithData, r.Wanted.ID())
	if errors.Is(err, ErrDisconnected) {
		return fmt.Errorf("%w; to continue the upload, run the command again", err)
	}
	return err
}

// pauseAndBackUp stops the services whose data is replaced, and takes a backup that has all their writes. The guest verifies that
// this data does not change meanwhile, so only a link can give the backup a flaw there.
func (r *Rollout) pauseAndBackUp(ctx context.Context) (err error) {
	if _, err := r.require(ctx, project.Request{Operation: project.Pause, SecretID: r.Wanted.ID(), Replacements: r.Files.Replacements()}); err != nil {
		return err
	}
	r.Backup, err = r.Project.BackUp(ctx, func() {
		_, _ = r.require(ctx, project.Request{Operation: project.Renew}) // Expect reports a lost lease.
	})
	switch {
	case err == nil:
	case r.Backup == "" || r.Files.LinksOutward():
		return fmt.Errorf("%w; no data is replaced without a backup, and the stopped services start again", err)
	default:
		r.Project.Warn("the backup has all data that is replaced, but " + err.Error())
	}
	return nil
}

// finish returns the error for the result of a rollout. A revision that does not work can still have replaced data.
func (r *Rollout) finish(ctx context.Context) (err error) {
	if r.State != Unchanged && r.State != Updated {
		err = ErrorOf(r.failure)
	}
	if r.Unattended {
		return err
	}
	audit, unknown := r.require(ctx, project.Request{Operation: project.Audit})
	if unknown != nil { // The update has happened, so this error must not look like a refusal.
		return cmp.Or(err, errors.New("the guest cannot confirm the result, so run the command again: "+printable.Line(unknown.Error())))
	}
	if r.replaced = audit.Replaced; err == nil {
		err = errors.Join(r.verifyRevision(audit), r.Files.Verify(ctx, r.requireWithData, audit.Replaced))
	}
	r.succeeded = err == nil
	return err
}

// verifyRevision fails if the guest runs something else than the plan has shown.
func (r *Rollout) verifyRevision(audit *project.Result) error {
	if audit.Substitution != "" {
		return &RunnerError{Outcome: project.Failed, Message: printable.Message(audit.Substitution)}
	}
	if r.Kind != project.Deploy {
		return nil
	}
	missed := audit.Missed
	for _, change := range cmp.Or(r.plan, &project.Plan{}).Changes {
		missed = append(missed, slices.DeleteFunc(slices.Clone(change.Files), func(mount string) bool { return !slices.Contains(audit.Kept, mount) })...)
	}
	if len(missed) == 0 {
		return nil
	}
	name := printable.Message(project.MountName(missed[0]))
	return fmt.Errorf("the project runs, but %s lacks your changes, because the guest has written there during a deploy: "+
		"to keep that data, deploy with --skip-mount %s; to discard it, deploy with --replace-data %[2]s", name, printable.ShellQuote(name))
}

// Conclude shows the backups of the last replacement, if the rollout has reached a result. The same command then replaces the data
// again. If a later step has made the command fail, the user is asked to repeat it, so that replacement stays open.
func (r *Rollout) Conclude(ctx context.Context, commandFailed bool, show func(backups []string)) error {
	if r.replaced.IsZero() {
		return nil
	}
	if show(r.replaced.Backups); commandFailed && r.succeeded {
		return nil
	}
	_, err := r.require(ctx, project.Request{Operation: project.Conclude, Replaced: r.replaced})
	return err
}
