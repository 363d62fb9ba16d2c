package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/internal/client/secrets"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/guest/redact"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxUpdateOutput limits how much of a guest's output an update shows. A build can print a lot.
const maxUpdateOutput = 32 << 20

// newUpdate connects an update to the terminal.
func (r *deployRun) newUpdate() *projects.ProjectUpdate {
	to := r.Err
	if r.quiet {
		to = &r.heldLog
	}
	r.log = redact.NewWriter(&boundedWriter{to, maxUpdateOutput}, nil)
	if r.stored.Secret != nil {
		r.log.Add(compose.Values(r.stored.Secret.Data))
	}
	return &projects.ProjectUpdate{
		Client: r.client, Options: r.options, Project: r.stored, Connect: connectWithSSH(r.client, r.log),
		Log: r.log, Review: r.review, AwaitFirstGuest: r.awaitFirstGuest, Complete: r.complete,
		Rollout: rollout.Rollout{Options: r.rollout, Files: filecopy.Copy{User: copyingUser{r}}},
	}
}

// complete also masks the Secret's variables in the log, because a rollback can bring back earlier ones.
func (r *deployRun) complete(part map[string][]byte) (map[string][]byte, error) {
	data, err := compose.CompleteSecret(part)
	r.log.Add(compose.Values(data))
	return data, err
}

// apply creates or updates the project, and waits until it works.
func (r *deployRun) apply(ctx context.Context, wanted *client.Deployment) (err error) {
	var d *client.Deployment
	if r.stored.Infra != nil {
		d, err = r.update.Update(ctx, wanted.Declared(client.GuestContract))
	} else if err = r.checkHosts(ctx, &wanted.Spec.Contracts[0]); err == nil {
		d, err = r.update.Create(ctx, wanted)
	}
	if errors.Is(err, projects.ErrSkipped) {
		_, err = fmt.Fprintf(r.Out, "%s skipped: %v\n", wanted.Target, err)
		return err
	} else if err != nil {
		err = r.explain(ctx, err)
		r.conclude(ctx, true)
		return r.withRestoreAdvice(err)
	}
	if err := r.log.Flush(); err != nil {
		return err
	}
	if r.rollout.ResumeOnly && !r.update.Rollout.Applied {
		_, err = fmt.Fprintf(r.Out, "%s has no unfinished update\n", wanted.Target)
		return err
	}
	r.printOutcome(d, r.stored.Has(r.update.Secret), r.update.Rollout.Applied && r.update.Rollout.State != rollout.Unchanged)
	g := client.DeclaredGuest{Deployment: d, Contract: client.GuestContract}
	for _, warning := range routing.PortWarnings(ctx, r.options.Contracts, g, compute.AllRoutes(d.Spec)...) {
		r.warn("%s", warning)
	}
	r.warnOfRecovery(ctx, g)
	r.conclude(ctx, false)
	r.update.BackUpImports(ctx, g)
	r.steps.show("")
	return r.offerRestore(ctx, g)
}

// warnOfRecovery gives a new project the full warnings. Later they take one line, so that they do not bury those of the update.
func (r *deployRun) warnOfRecovery(ctx context.Context, g client.DeclaredGuest) {
	if r.before == nil {
		r.factory.warnOfRecovery(ctx, r.Streams, r.client, g)
	} else if reminder := guestdata.RecoveryReminder(guestdata.RecoveryWarnings(ctx, r.client, g, r.options.Contracts)); reminder != "" {
		fmt.Fprintln(r.Err, reminder)
	}
}

func (r *deployRun) awaitFirstGuest(ctx context.Context, d *client.Deployment) (started *client.Deployment, _ error) {
	err := r.awaitData(ctx, r.factory, r.client, d, r.steps)
	if err == nil {
		started, err = r.client.AwaitEntry(ctx, client.DeclaredGuest{Deployment: d, Contract: client.GuestContract}, r.options, client.Requested(client.UntilDeployed))
	}
	if err == nil {
		return started, nil
	}
	if problem := r.secretProblem(ctx, d); problem != nil {
		return nil, problem
	}
	return nil, notReady(r.cmd.Context(), d, r.args(), err)
}

// boundedWriter discards what exceeds a limit.
type boundedWriter struct {
	to   io.Writer
	left int
}

func (w *boundedWriter) Write(p []byte) (int, error) {
	kept := p[:min(len(p), w.left)]
	w.left -= len(kept)
	_, err := w.to.Write(kept)
	return len(p), err
}

// explain adds the next step to the error of an update, and masks the project's variables in it.
func (r *deployRun) explain(ctx context.Context, err error) error {
	_ = r.log.Flush() // The update's error matters more.
	fmt.Fprint(r.Err, r.heldLog.String())
	failure, answered := errors.AsType[*rollout.RunnerError](err)
	state := r.update.Rollout.State
	if state == rollout.Reverting {
		err = fmt.Errorf("the update has failed, and was not rolled back: %w", err)
	}
	if errors.Is(err, rollout.ErrDisconnected) && r.update.Rollout.Applied {
		return fmt.Errorf("%w; %s", err, r.resumeAdvice())
	} else if !answered {
		return err
	}
	r.disturbed = failure.Disturbed
	var masked strings.Builder
	mask := redact.NewWriter(&masked, compose.Values(r.update.Secret))
	if r.stored.Secret != nil {
		mask.Add(compose.Values(r.stored.Secret.Data))
	}
	fmt.Fprint(mask, err.Error())
	_ = mask.Flush() // A builder accepts every write.
	message := printable.Line(masked.String())

	advice := "Correct the project, and deploy it again."
	if r.update.Rollout.CanRollBack && !r.rollback {
		advice = "Correct the project and deploy it again, or run: kubectl infra deploy " + r.args() + " --rollback"
	}
	if backup := r.update.Rollout.Backup; v1alpha1.IsBackupID(backup) && (state == rollout.RolledBack || state == rollout.RollbackFailed) {
		r.backupToRestore = backup
	}
	if failure.TimedOut {
		message += "; if a service was still migrating, " + r.longerStartAdvice()
	}
	switch {
	case state == rollout.RolledBack:
		return fmt.Errorf("the update was rolled back, and the project that ran before works again; in the update, %s", message)
	case state == rollout.RollbackFailed:
		return fmt.Errorf("the update was rolled back, but the project that ran before does not work either: %s", message)
	case state == rollout.Unhealthy:
		return fmt.Errorf("%s\nThe project does not work. For the remedy, run: kubectl infra status %s", message, r.args())
	case !r.update.Rollout.Applied || state == rollout.Reverting:
		return errors.New(message)
	case failure.Outcome == project.Refused:
		return fmt.Errorf("the guest has changed no container: %s\n%s", message, advice)
	case failure.Outcome == project.Failed:
		return fmt.Errorf("the project does not work: %s\nTo see more, run: kubectl infra compose %s logs\n%s", message, r.args(), advice)
	case failure.Outcome != project.NotDelivered:
		return fmt.Errorf("%s; %s", message, r.resumeAdvice())
	case r.stored.Infra != nil:
		if problem := r.secretProblem(ctx, r.stored.Infra); problem != nil {
			return problem
		}
	}
	return fmt.Errorf("the guest has not begun the update: see kubectl infra status %s", r.args())
}

// secretProblem returns the reason why the guest lacks the Secret, or nil if there is none.
func (r *deployRun) secretProblem(ctx context.Context, d *client.Deployment) error {
	problem, ref := projects.SecretProblem(ctx, r.client, d, r.options.Contracts), r.stored.SecretRef
	switch {
	case problem == nil:
		return nil
	case problem.Reason != v1alpha1.ReasonSecretMissing:
		return fmt.Errorf("the guest lacks the project's Secret: %s", printable.Line(problem.Message))
	}
	return fmt.Errorf("%s\nTo let the controller read the Secret, run these commands with its service account, and then deploy again:\n%s",
		printable.Line(problem.Message), secrets.GrantSecretCommands(ref))
}

func (r *deployRun) restoreAdvice() string {
	return fmt.Sprintf("The update may have changed the data. To return to the data from before it, and lose all later writes, run: "+
		"kubectl infra restore %s --from %s", r.args(), view.ShortID(r.backupToRestore))
}

// withRestoreAdvice extends the error of a rollback, which fails if the old project cannot read the migrated data.
func (r *deployRun) withRestoreAdvice(err error) error {
	if r.backupToRestore == "" || !r.update.Rollout.Applied {
		return err
	}
	return fmt.Errorf("%w\n%s", err, r.restoreAdvice())
}

func (r *deployRun) offerRestore(ctx context.Context, g client.DeclaredGuest) error {
	if r.backupToRestore == "" {
		return nil
	}
	fmt.Fprintln(r.Err, r.restoreAdvice())
	if r.yes || !prompt.IsTerminal(r.In) {
		return nil
	}
	fmt.Fprint(r.Err, "Do you want to restore that backup now? (y/N): ")
	if yes, _ := prompt.Yes(ctx, r.In); !yes {
		return nil
	}
	r.yes = true
	if _, err := guestdata.Restore(ctx, r.client, g, r.backupToRestore, r.options); err != nil {
		return err
	}
	_, err := fmt.Fprintf(r.Out, "%s restored\n", g.Deployment.Target)
	return err
}
