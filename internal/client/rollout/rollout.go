// Package rollout is the sequence that updates a Compose project in its guest, and rolls it back if it fails.
//
// A rollout can end at any step. The guest records an update with the project's data before the Secret changes, so the
// next rollout finds an unfinished watch or rollback there, and completes it.
//
// A deploy calls [Rollout.PlanFiles], packs its revision, and calls [Rollout.Run], or [Rollout.Start] for a new guest.
// [Rollout.Conclude] is its last step.
//
// A command or a timer runs each update, and no controller does. The guest judges an update, but only the plugin writes
// the Secret. A verdict alone therefore never switches the guest to a revision that its Secret does not name.
package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// rollbackBackupTimeout limits how long a manual rollback waits for its backup. An automatic one takes none.
const rollbackBackupTimeout = 20 * time.Second

// Project is what a rollout reads and changes.
type Project interface {
	// Ask sends a request to the runner, followed by what data writes unless it is nil. It returns an error only if there is no result.
	Ask(ctx context.Context, q project.Request, data func(io.Writer) error) (*project.Result, error)
	// Build has the guest build the images that it lacks.
	Build(ctx context.Context) error
	// Review shows the plan. An error cancels the update.
	Review(ctx context.Context, plan *project.Plan) error
	// BackUp returns both an ID and an error for a backup that was stored, but has a flaw. While it waits, it calls alive several
	// times in each project.PauseLease.
	BackUp(ctx context.Context, alive func()) (id string, _ error)
	// Confirm fails if the guest can no longer be updated in place, or if someone else has changed the Secret.
	Confirm(ctx context.Context) error
	// Write replaces the Secret, unless it has changed since Confirm.
	Write(ctx context.Context, secret project.Secret) error
	Warn(message string)
	// Report shows a step.
	Report(step string)
}

// Options are the user's instructions.
type Options struct {
	Kind project.Kind
	// Pull is true if the revision asks for new pins, also if it has other changes. Retry includes those that were rolled back.
	Pull, Retry bool
	// Watch is how long the new revision must work. If it is 0, nothing is rolled back.
	Watch time.Duration
	// StartTimeout replaces project.DefaultStartTimeout, unless it is 0.
	StartTimeout time.Duration
	// ResumeOnly finishes an interrupted watch or rollback, and begins no update.
	ResumeOnly bool
	// Unattended leaves a project alone that does not work.
	Unattended, SkipBackup bool
}

// Rollout is one run of the sequence.
type Rollout struct {
	Options
	Project Project
	// Files has the large mounts and the imports.
	Files filecopy.Copy
	// Deployed is the present Secret, which Run keeps up to date.
	Deployed, Wanted project.Secret
	Routes           []project.Route
	// WithoutPull is set if a Deploy pulls images because of their pull_policy. It identifies the Secret that would otherwise be wanted.
	WithoutPull project.SecretID

	// OtherFailure describes a failing check that the user has added to the project, or is empty.
	OtherFailure string

	// State is the result of Run, or the step that has failed.
	State State
	// Applied is true if Run has waited for a revision. CanRollBack is true if an earlier revision has worked.
	Applied, CanRollBack bool
	// Backup is the ID of the backup from before the update, or "".
	Backup string

	facts
	resumed bool
	plan    *project.Plan
	// failure is the last result that was no success.
	failure *project.Result
	// replaced is the replacement that the guest has reported after the result. succeeded is true if that result was verified.
	replaced  project.Replaced
	succeeded bool
}

// Run returns nil if the result is Unchanged or Updated. For any other result, it returns a [*RunnerError] with the cause.
// It also fails if a file of the deploy has not arrived.
func (r *Rollout) Run(ctx context.Context) error {
	steps := map[State]func(context.Context) error{
		Observing: r.observe, Resuming: r.resume, Staging: r.stage, BackingUp: r.backUp, Switching: r.update,
		Starting: r.start, Reverting: r.revert, Restarting: r.watch,
	}
	r.facts = facts{kind: r.Kind, unattended: r.Unattended, resumeOnly: r.ResumeOnly}
	if err := r.cancelEarlier(ctx); err != nil {
		return err
	}
	unchanged := r.Deployed.ID() == cmp.Or(r.WithoutPull, r.Wanted.ID()) && len(r.Files.Replacements()) == 0
	for r.State = first(r.Kind, unchanged); steps[r.State] != nil; r.State = next(r.State, r.facts) {
		if err := steps[r.State](ctx); err != nil {
			return err
		}
	}
	return r.finish(ctx)
}

// Start waits for the first revision of a guest, which already has the Secret in Wanted. It first sends the images and the files,
// if there are any. That guest may have the data of an earlier one with the same name.
func (r *Rollout) Start(ctx context.Context, hasSupplies bool) error {
	r.State, r.Deployed = Staging, r.Wanted
	if hasSupplies {
		if err := r.supplyFirstGuest(ctx); err != nil {
			return err
		}
	}
	r.State = Starting
	r.Project.Report("Starting the project")
	if err := r.await(ctx, project.Await); err != nil {
		return err
	}
	r.State = afterWatching(r.facts, Updated)
	return r.finish(ctx)
}

func (r *Rollout) supplyFirstGuest(ctx context.Context) error {
	if err := r.cancelEarlier(ctx); err != nil {
		return err
	}
	if err := r.supply(ctx); errors.Is(err, filecopy.ErrHasData) {
		return fmt.Errorf("%w\nThe new guest has that data, and starts no service until you deploy again", err)
	} else if err != nil {
		return fmt.Errorf("%w; the guest waits for the next deploy", err)
	}
	replacements := r.Files.Replacements()
	if len(project.Discarded(replacements)) > 0 {
		// No service stops for a revision that cannot run.
		if _, err := r.require(ctx, project.Request{Operation: project.Stage, Secret: r.Wanted, Replacements: replacements}); err != nil {
			return err
		}
		if err := r.pauseAndBackUp(ctx); err != nil {
			return err
		}
	}
	_, err := r.require(ctx, project.Request{Operation: project.Expect, SecretID: r.Wanted.ID(), Backup: r.Backup, Replacements: replacements})
	return err
}

// Preview has the plan reviewed as far as the guest knows it without a pull. It changes nothing.
func (r *Rollout) Preview(ctx context.Context) error {
	q := project.Request{Operation: project.Preview, Kind: r.Kind, Secret: r.Wanted, Replacements: r.Files.Replacements(), Arriving: r.Files.Arriving()}
	if err := r.requirePlan(ctx, q); err != nil {
		return err
	}
	return r.Project.Review(ctx, r.plan)
}

// require sends a request that must succeed.
func (r *Rollout) require(ctx context.Context, q project.Request) (*project.Result, error) {
	return r.requireWithData(ctx, q, nil)
}

// requireWithData implements filecopy.Ask.
func (r *Rollout) requireWithData(ctx context.Context, q project.Request, data func(io.Writer) error) (*project.Result, error) {
	result, err := r.Project.Ask(ctx, q, data)
	if err != nil {
		return nil, err
	}
	return result, ErrorOf(result)
}

func (r *Rollout) requirePlan(ctx context.Context, q project.Request) error {
	result, err := r.require(ctx, q)
	if err != nil {
		return err
	}
	if r.plan = result.Plan; r.plan == nil {
		return errors.New("the guest has returned no plan")
	}
	for _, d := range r.Files.Deletions() {
		r.plan.Details = append(r.plan.Details, d.Describe())
	}
	return nil
}

func (r *Rollout) observe(ctx context.Context) error {
	result, err := r.Project.Ask(ctx, project.Request{Operation: project.Check, SecretID: r.Deployed.ID(), Kind: r.Kind}, nil)
	if err != nil {
		return err
	}
	report := cmp.Or(result.Report, &projectreport.Report{}) // A guest can send anything.
	r.works, r.failure = result.Outcome == project.Succeeded, result
	r.recorded, r.Backup = report.Update, report.Backup
	if r.resumed { // A guest must not keep the rollout in a loop.
		r.recorded = ""
	}
	if r.works || r.recorded == projectreport.RollingBack {
		r.failure = &project.Result{Outcome: project.Failed, Message: report.Failure.String()}
	}
	if r.works && r.recorded != projectreport.RollingBack && r.Kind == project.Pull && r.OtherFailure != "" {
		r.works, r.failure.Message = false, r.OtherFailure
	}
	if r.Kind != project.Pull { // A pull shows the warnings of its plan.
		for _, warning := range result.Warnings {
			r.Project.Warn(warning)
		}
	}
	// If the files are unchanged and the project works, only the pull remains. Otherwise, the deploy must also start the services.
	if r.HasPullPolicy() && r.works && r.recorded != projectreport.Watching {
		r.kind = project.Pull
	}
	return nil
}

// HasPullPolicy reports whether a Deploy pulls images because of their pull_policy.
func (r *Rollout) HasPullPolicy() bool { return r.WithoutPull != project.SecretID{} }

func (r *Rollout) resume(ctx context.Context) error {
	r.Project.Warn("an earlier run has not finished watching its update, so this run continues the watch")
	r.resumed = true
	err := r.watch(ctx)
	if _, answered := errors.AsType[*RunnerError](err); answered && r.Kind != project.Pull {
		r.works = true // The user's deploy must be able to start a stopped service, which prevents a verdict.
		return nil
	}
	return err
}

func (r *Rollout) stage(ctx context.Context) error {
	r.Applied = false
	if err := r.supply(ctx); err != nil {
		return err
	}
	err := r.requirePlan(ctx, project.Request{
		Operation: project.Stage, Secret: r.Wanted, Kind: r.kind, Pull: r.Pull || r.HasPullPolicy(), Retry: r.Retry, Unattended: r.Unattended,
		Routes: r.Routes, Replacements: r.Files.Replacements(),
	})
	if err != nil {
		return err
	}
	r.newImages = r.plan.ChangesImage()
	if len(r.plan.Skipped) > 0 {
		r.Project.Warn("the newer images of " + projectreport.Names(r.plan.Skipped...) + " were rolled back, so they are skipped until their tags move again; " +
			"to try them again, deploy with --pull --retry")
	}
	return nil
}

func (r *Rollout) backUp(ctx context.Context) (err error) {
	r.Backup = ""
	if err := r.Project.Review(ctx, r.plan); err != nil {
		return err
	}
	if len(project.Discarded(r.Files.Replacements())) > 0 {
		return r.pauseAndBackUp(ctx)
	}
	if r.SkipBackup {
		return nil
	}
	if r.Kind != project.Rollback {
		if r.Backup, err = r.Project.BackUp(ctx, func() {}); err != nil {
			return fmt.Errorf("%w; to deploy without a backup, add --skip-backup", err)
		}
		return nil
	}
	return r.backUpBeforeRollback(ctx)
}

// backUpBeforeRollback only reports what the backup misses, because a rollback ends an outage.
func (r *Rollout) backUpBeforeRollback(ctx context.Context) (err error) {
	limited, cancel := context.WithTimeout(ctx, rollbackBackupTimeout)
	defer cancel()
	const consequence = "; the rollback continues, and until the next backup, the writes since the last backup are only in the guest"
	switch r.Backup, err = r.Project.BackUp(limited, func() {}); {
	case err == nil || ctx.Err() != nil:
	case r.Backup != "":
		r.Project.Warn("the backup before the rollback was stored, but " + err.Error())
	case limited.Err() != nil:
		r.Project.Warn("the backup did not finish within " + rollbackBackupTimeout.String() + consequence)
	default:
		r.Project.Warn(err.Error() + consequence)
	}
	return ctx.Err()
}

func (r *Rollout) update(ctx context.Context) error { return r.switchTo(ctx, r.Wanted, r.kind) }

func (r *Rollout) revert(ctx context.Context) error {
	r.Project.Warn("the update has failed, so the project returns to the revision that ran before")
	return r.switchTo(ctx, project.Secret{Archive: r.failure.Archive, Credentials: r.Deployed.Credentials}, project.Revert)
}

func (r *Rollout) switchTo(ctx context.Context, secret project.Secret, kind project.Kind) error {
	if err := r.Project.Confirm(ctx); err != nil {
		return err
	}
	q := project.Request{
		Operation: project.Expect, SecretID: secret.ID(), Kind: kind, Backup: r.Backup, Watch: r.Watch, StartTimeout: r.StartTimeout, Routes: r.Routes,
	}
	if kind != project.Revert {
		q.Replacements = r.Files.Replacements()
	}
	result, err := r.require(ctx, q)
	if err != nil {
		return err
	}
	if err := r.Project.Write(ctx, secret); err != nil {
		return err
	}
	r.Deployed, r.CanRollBack = secret, result.CanRollBack
	return nil
}

func (r *Rollout) start(ctx context.Context) error {
	if r.Watch > 0 {
		return r.watch(ctx)
	}
	return r.await(ctx, project.Await)
}

func (r *Rollout) watch(ctx context.Context) error { return r.await(ctx, project.Watch) }

// await returns an error if the result says nothing about the revision.
func (r *Rollout) await(ctx context.Context, operation project.Operation) error {
	r.Applied = true
	result, err := r.Project.Ask(ctx, project.Request{Operation: operation, SecretID: r.Deployed.ID()}, nil)
	if err != nil {
		return err
	}
	if r.works = result.Outcome == project.Succeeded; result.Outcome != project.Failed {
		return ErrorOf(result)
	}
	r.failure, r.canRevert, r.Backup = result, len(result.Archive) > 0, result.Backup
	return nil
}
