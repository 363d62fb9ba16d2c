package kubectlinfra

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/redact"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxUpdateOutput limits how much of a guest's output an update shows.
const maxUpdateOutput = 1 << 20

// create creates the Secret and the Infra, and waits until the project works.
func (r *deployment) create(ctx context.Context, wanted *client.Deployment) error {
	if err := r.checkHosts(ctx, wanted.Spec.Contracts[0].BidderDIDs); err != nil {
		return err
	}
	if _, err := r.client.Create(ctx, wanted, true); err != nil { // A refused Infra must not leave a Secret.
		return err
	}
	if err := r.client.WriteProjectSecret(ctx, r.stored, r.secret, false); err != nil {
		return err
	}
	created, err := r.client.Create(ctx, wanted, false)
	if err != nil {
		return err
	}
	r.steps.show("Requesting a guest for " + created.Describe())
	ready, err := r.awaitStart(ctx, created)
	if err == nil {
		r.printOutcome(ready, false)
	}
	return err
}

// awaitStart follows a project's first guest until its check passes.
func (r *deployment) awaitStart(ctx context.Context, d *client.Deployment) (*client.Deployment, error) {
	g := client.DeclaredGuest{Deployment: d, Contract: client.GuestContract}
	err := r.awaitData(ctx, r.factory, r.client, d, r.steps)
	if err == nil {
		g.Deployment, err = r.client.AwaitGuestStart(ctx, g, r.options)
	}
	if err != nil {
		return nil, cmp.Or(r.secretProblem(ctx, d), notReady(r.cmd.Context(), d, r.args(), err))
	}
	r.steps.show("Starting the project")
	if err := loggedIn(ctx, r.client, g, func(l *sshLogin) error { return r.awaitRevision(ctx, l, d) }); err != nil {
		return nil, err
	}
	return r.client.AwaitContractReady(ctx, g, r.options)
}

// update applies the project in place, and then moves it if the contract requires that.
func (r *deployment) update(ctx context.Context, wanted *v1alpha1.Contract) error {
	g := r.stored.Guest()
	guest, err := r.options.Contracts.CheckUpdate(ctx, g)
	moving := errors.Is(err, client.ErrMoving) && r.stored.Has(r.secret) // An earlier run may have begun the move.
	switch {
	case moving:
		err = nil
	case err != nil:
		return err
	case guest == nil:
		if g.Deployment, err = r.save(ctx, wanted); err == nil {
			g.Deployment, err = r.updateBeforeStart(ctx, g, wanted)
		}
	default:
		g.Deployment, err = r.updateInPlace(ctx, guest, wanted)
	}
	if err == nil && (moving || !equality.Semantic.DeepEqual(g.Deployment.Declared(g.Contract), wanted)) {
		g.Deployment, err = r.reshape(ctx, g, wanted)
	}
	if err != nil {
		return r.withRestoreAdvice(err)
	}
	r.printOutcome(g.Deployment, r.stored.Has(r.secret))
	return r.offerRestore(ctx, g)
}

// updateBeforeStart edits the contract first, because its size or host may be why it has no guest.
func (r *deployment) updateBeforeStart(ctx context.Context, g client.DeclaredGuest, wanted *v1alpha1.Contract) (*client.Deployment, error) {
	now := *r.options
	now.Wait = false
	result, err := r.client.Reshape(ctx, g, wanted, &now)
	if err != nil {
		return nil, err
	}
	return r.awaitStart(ctx, result.Deployment)
}

func (r *deployment) reshape(ctx context.Context, g client.DeclaredGuest, wanted *v1alpha1.Contract) (*client.Deployment, error) {
	result, err := r.client.Reshape(ctx, g, wanted, r.options)
	if err != nil {
		return nil, fmt.Errorf("the project is up to date, but its guest is not: %w", err)
	}
	return result.Deployment, nil
}

// save writes the Secret, and at once declares the new directories, which even a failed update can fill.
func (r *deployment) save(ctx context.Context, wanted *v1alpha1.Contract) (*client.Deployment, error) {
	if !r.stored.Has(r.secret) {
		if err := r.client.WriteProjectSecret(ctx, r.stored, r.secret, false); err != nil {
			return nil, err
		}
	}
	d, err := r.client.SetDataPaths(ctx, r.stored.Guest(), wanted.Data.Paths, r.options)
	if err != nil {
		return nil, fmt.Errorf("the project's new directories are not backed up until you run the command again: %w", err)
	}
	return d, nil
}

// works reports whether the guest runs the revision, and repeats the warnings about it.
func (r *deployment) works(ctx context.Context) bool {
	return loggedIn(ctx, r.client, r.stored.Guest(), func(l *sshLogin) error {
		warnings, err := r.capture(ctx, l, "check", r.bundle.Revision())
		fmt.Fprint(r.Err, string(warnings))
		return err
	}) == nil
}

func (r *deployment) updateInPlace(ctx context.Context, guest *v1alpha1.ComputeContract, wanted *v1alpha1.Contract) (*client.Deployment, error) {
	unchanged := r.stored.Has(r.secret)
	if unchanged && r.works(ctx) {
		return r.save(ctx, wanted)
	}
	backup, err := r.client.Backup(ctx, r.stored.Guest(), false, r.options)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	r.steps.show("Backed up as " + client.ShortID(backup.ID))
	// A move may have begun during the backup.
	d, err := r.client.Deployment(ctx, r.stored.Infra.Target)
	if err != nil {
		return nil, err
	}
	g := client.DeclaredGuest{Deployment: d, Contract: client.GuestContract}
	if _, err := r.options.Contracts.CheckUpdate(ctx, g); err != nil {
		return nil, err
	}
	err = loggedIn(ctx, r.client, g, func(l *sshLogin) error {
		good, err := r.capture(ctx, l, "mark", backup.ID)
		if err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		r.canRollBack = len(good) > 0 && !r.rollback && strings.TrimSpace(string(good)) != r.bundle.Revision()
		if unchanged {
			if _, err := r.capture(ctx, l, "again"); err != nil {
				return err
			}
		}
		if d, err = r.save(ctx, wanted); err != nil {
			return err
		}
		r.options.Contracts.DeliverSecret(ctx, guest)
		r.steps.show("Updating the project")
		return r.awaitRevision(ctx, l, d)
	})
	return d, err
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

// capture returns the output of a command of compose.Program.
func (r *deployment) capture(ctx context.Context, l *sshLogin, args ...string) ([]byte, error) {
	var out, message bytes.Buffer
	s := Streams{Out: &boundedWriter{&out, 2 * compose.MaxArchiveBytes}, Err: &boundedWriter{&message, 1 << 10}}
	if err := s.runInProject(ctx, l, false, args...); err != nil && message.Len() > 0 {
		return nil, errors.New(printable.Line(strings.TrimSpace(message.String())))
	} else if err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// awaitRevision shows the guest's output, without the environment's values, until the revision works or fails.
func (r *deployment) awaitRevision(ctx context.Context, l *sshLogin, d *client.Deployment) error {
	r.applied = true
	var held bytes.Buffer
	to := r.Err
	if r.quiet {
		to = &held
	}
	output := redact.NewWriter(&boundedWriter{to, maxUpdateOutput}, compose.Values(r.secret))
	err := Streams{Out: output, Err: output}.runInProject(ctx, l, false, "wait", r.bundle.Revision())
	if err := output.Flush(); err != nil {
		return err
	}
	ended, ok := errors.AsType[*exit](err)
	if !ok {
		return err
	}
	fmt.Fprint(r.Err, held.String())
	advice := "Correct the project, and deploy it again."
	if r.canRollBack {
		advice = "Correct the project and deploy it again, or run: kubectl infra deploy " + r.args() + " --rollback"
	}
	switch ended.code {
	case compose.ExitUnchanged:
		return fmt.Errorf("the guest cannot apply the project, so it has changed no container; if the registry has denied access, use --registry-auth\n%s", advice)
	case compose.ExitFailed:
		return fmt.Errorf("the project does not work; to see more, run: kubectl infra compose %s logs\n%s", r.args(), advice)
	case compose.ExitNotDelivered:
		return cmp.Or(r.secretProblem(ctx, d), fmt.Errorf("the guest has not begun the update: see kubectl infra status %s", r.args()))
	}
	return errors.New("the result is unknown: to find it, run the command again")
}

// secretProblem returns the reason why the guest lacks the Secret, or nil if there is none.
func (r *deployment) secretProblem(ctx context.Context, d *client.Deployment) error {
	problem, ref := r.client.SecretProblem(ctx, d, r.options.Contracts), r.stored.SecretRef
	switch {
	case problem == nil:
		return nil
	case problem.Reason != v1alpha1.ReasonSecretMissing:
		return fmt.Errorf("the guest lacks the project's Secret: %s", printable.Line(problem.Message))
	}
	return fmt.Errorf("%s\nTo let the controller read the Secret, run these commands with its service account, and then deploy again:\n"+
		"  kubectl -n %s create role %s --verb=get --resource=secrets --resource-name=%[3]s\n"+
		"  kubectl -n %[2]s create rolebinding %[3]s --role=%[3]s --serviceaccount=infra-system:infra-controller",
		printable.Line(problem.Message), ref.Namespace, ref.Name)
}

// previousBundle reads the project for a rollback from the guest.
func (r *deployment) previousBundle(ctx context.Context) (bundle *compose.Bundle, _ error) {
	if _, err := r.options.Contracts.CheckUpdate(ctx, r.stored.Guest()); err != nil {
		return nil, err
	}
	err := loggedIn(ctx, r.client, r.stored.Guest(), func(l *sshLogin) error {
		out, err := r.capture(ctx, l, "previous")
		if err != nil {
			return err
		}
		id, archive, _ := bytes.Cut(out, []byte("\n"))
		if v1alpha1.IsBackupID(string(id)) {
			r.backupToRestore = string(id)
		}
		bundle, err = compose.Open(archive)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	return bundle, nil
}

func (r *deployment) restoreAdvice() string {
	return fmt.Sprintf("The update may have changed the data. To return to the data from before it, and lose all later writes, run: "+
		"kubectl infra restore %s --from %s", r.args(), client.ShortID(r.backupToRestore))
}

// withRestoreAdvice extends the error of a rollback, which fails if the old project cannot read the migrated data.
func (r *deployment) withRestoreAdvice(err error) error {
	if r.backupToRestore == "" {
		return err
	}
	return fmt.Errorf("%w\n%s", err, r.restoreAdvice())
}

func (r *deployment) offerRestore(ctx context.Context, g client.DeclaredGuest) error {
	if r.backupToRestore == "" {
		return nil
	}
	fmt.Fprintln(r.Err, r.restoreAdvice())
	if r.yes || !isTerminal(r.In) {
		return nil
	}
	fmt.Fprint(r.Err, "Do you want to restore that backup now? (y/N): ")
	if answer, _ := readLine(ctx, r.In); !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return nil
	}
	r.yes = true
	if _, err := r.client.Restore(ctx, g, r.backupToRestore, r.options); err != nil {
		return err
	}
	_, err := fmt.Fprintf(r.Out, "%s restored\n", g.Deployment.Target)
	return err
}
