package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ProjectUpdate deploys a revision of a Compose project. The caller must close it.
type ProjectUpdate struct {
	Client  *Client
	Options *DataOptions
	Project *Project
	Connect Connect
	// Secret is the data of the Secret to deploy.
	Secret  map[string][]byte
	Sources Sources
	// OnlyPull is true if the Secret differs from the stored one only by asking for new pins.
	OnlyPull bool
	// Log receives the guest's output, which can contain the project's variables.
	Log io.Writer
	// Review receives the plan before anything changes. An error cancels the update.
	Review func(context.Context, *project.Plan) error
	// AwaitFirstGuest waits until the guest of a project has its data and its Secret.
	AwaitFirstGuest func(context.Context, *Deployment) (*Deployment, error)

	// Applied becomes true when the guest is asked to apply the revision. CanRollBack becomes true if an earlier
	// revision has worked.
	Applied, CanRollBack bool

	runner *runnerSession
}

// Close ends the connection to the guest.
func (u *ProjectUpdate) Close() {
	if u.runner != nil {
		_ = u.runner.Close() // Every request has its result.
		u.runner = nil
	}
}

func (u *ProjectUpdate) report(step string) { u.Options.Report(Progress{Step: step}) }

func (u *ProjectUpdate) secretID() project.SecretID { return project.SecretOf(u.Secret).ID() }

// ask sends a request to the runner. The controller installs the runner before each backup, so ask requests a
// backup if the guest lacks it.
func (u *ProjectUpdate) ask(ctx context.Context, g DeclaredGuest, q project.Request) (_ *project.Result, err error) {
	if u.runner == nil {
		u.runner, err = openRunner(ctx, u.Connect, g)
	}
	if errors.Is(err, errNoRunner) && !u.Options.isDryRun() {
		u.report("Taking a backup, with which the controller installs the project's runner")
		_, failed := u.Client.Backup(ctx, g, false, u.Options)
		if u.runner, err = openRunner(ctx, u.Connect, g); err != nil {
			err = errors.Join(err, failed)
		}
	}
	if err != nil {
		return nil, err
	}
	return u.runner.ask(q, u.Log)
}

// Create creates the Secret and the Infra, waits until the project works, and backs it up.
func (u *ProjectUpdate) Create(ctx context.Context, wanted *Deployment) (*Deployment, error) {
	if _, err := u.Client.Create(ctx, wanted, true); err != nil { // A refused Infra must not leave a Secret.
		return nil, err
	}
	if err := u.Client.WriteProjectSecret(ctx, u.Project, u.Secret, false); err != nil {
		return nil, err
	}
	created, err := u.Client.Create(ctx, wanted, false)
	if err != nil {
		return nil, err
	}
	u.report("Requesting a guest for " + created.Describe())
	return u.awaitStart(ctx, created)
}

func (u *ProjectUpdate) awaitStart(ctx context.Context, d *Deployment) (_ *Deployment, err error) {
	g := DeclaredGuest{Contract: GuestContract}
	if g.Deployment, err = u.AwaitFirstGuest(ctx, d); err != nil {
		return nil, err
	}
	if len(u.Sources.Builds) > 0 {
		if err := u.build(ctx, g); err != nil {
			return nil, fmt.Errorf("%w; the guest waits for the next deploy", err)
		}
		if _, err := u.ask(ctx, g, project.Request{Operation: project.Expect, SecretID: u.secretID()}); err != nil {
			return nil, err
		}
	}
	u.report("Starting the project")
	if err := u.awaitResult(ctx, g); err != nil {
		return nil, err
	}
	u.Close()
	if g.Deployment, err = u.Client.AwaitContractReady(ctx, g, u.Options); err != nil {
		return nil, err
	}
	if _, err := u.backUp(ctx, g); err != nil {
		u.Options.Warn(fmt.Sprintf("the project works, but %v", err))
	}
	return g.Deployment, nil
}

func (u *ProjectUpdate) backUp(ctx context.Context, g DeclaredGuest) (id string, _ error) {
	backup, err := u.Client.Backup(ctx, g, false, u.Options)
	if err != nil {
		return "", err
	}
	u.report("Backed up as " + view.ShortID(backup.ID))
	return backup.ID, nil
}

// Update applies the revision in place, and then moves the project if the contract requires that.
func (u *ProjectUpdate) Update(ctx context.Context, wanted *v1alpha1.Contract) (*Deployment, error) {
	if err := u.raiseLimitFirst(ctx, wanted.Data); err != nil {
		return nil, err
	}
	if err := u.growFirst(ctx, wanted); err != nil {
		return nil, fmt.Errorf("the project was not updated, because its guest must grow first: %w", err)
	}
	g := u.Project.Guest()
	guest, err := u.Options.Contracts.CheckUpdate(ctx, g)
	moving := errors.Is(err, ErrMoving) && u.Project.Has(u.Secret) // An earlier run may have begun the move.
	switch {
	case moving:
		err = nil
	case err != nil:
	case guest == nil:
		g.Deployment, err = u.updateBeforeStart(ctx, wanted)
	default:
		g.Deployment, err = u.updateInPlace(ctx, guest, wanted)
	}
	u.Close() // A login would keep a move from fencing the guest.
	if err != nil || !moving && equality.Semantic.DeepEqual(g.Deployment.Declared(g.Contract), wanted) {
		return g.Deployment, err
	}
	result, err := u.Client.Reshape(ctx, g, wanted, u.Options)
	if err != nil {
		return nil, fmt.Errorf("the project is up to date, but its guest is not: %w", err)
	}
	return result.Deployment, nil
}

// updateBeforeStart edits the contract first, because its size or host may be why it has no guest.
func (u *ProjectUpdate) updateBeforeStart(ctx context.Context, wanted *v1alpha1.Contract) (*Deployment, error) {
	d, err := u.save(ctx, wanted)
	if err != nil {
		return nil, err
	}
	now := *u.Options
	now.Wait = false
	result, err := u.Client.Reshape(ctx, DeclaredGuest{d, GuestContract}, wanted, &now)
	if err != nil {
		return nil, err
	}
	return u.awaitStart(ctx, result.Deployment)
}

// save writes the Secret, and at once declares the new directories, which even a failed update can fill.
func (u *ProjectUpdate) save(ctx context.Context, wanted *v1alpha1.Contract) (*Deployment, error) {
	if !u.Project.Has(u.Secret) {
		if err := u.Client.WriteProjectSecret(ctx, u.Project, u.Secret, false); err != nil {
			return nil, err
		}
	}
	d, err := u.Client.SetDataPaths(ctx, u.Project.Guest(), wanted.Data.Paths, u.Options)
	if err != nil {
		return nil, fmt.Errorf("the project's new directories are not backed up until you run the command again: %w", err)
	}
	return d, nil
}

// works reports whether the guest runs the Secret's revision, and repeats the warnings about it.
func (u *ProjectUpdate) works(ctx context.Context, warn func(string)) (bool, error) {
	result, err := u.ask(ctx, u.Project.Guest(), project.Request{Operation: project.Check, SecretID: u.secretID()})
	if _, answered := errors.AsType[*ProjectError](err); answered {
		return false, nil
	} else if err != nil {
		return false, err
	}
	for _, warning := range result.Warnings {
		warn(printable.Line(warning))
	}
	return true, nil
}

func (u *ProjectUpdate) updateInPlace(ctx context.Context, guest *v1alpha1.ComputeContract, wanted *v1alpha1.Contract) (*Deployment, error) {
	needed, err := u.prepare(ctx)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	if !needed {
		return u.save(ctx, wanted)
	}
	d, err := u.save(ctx, wanted)
	if err != nil {
		return nil, err
	}
	u.Options.Contracts.DeliverSecret(ctx, guest)
	u.report("Updating the project")
	return d, u.awaitResult(ctx, u.Project.Guest())
}

// awaitResult waits until the runner has applied the revision, and until the guest's status shows the result.
func (u *ProjectUpdate) awaitResult(ctx context.Context, g DeclaredGuest) error {
	u.Applied = true
	_, err := u.ask(ctx, g, project.Request{Operation: project.Await, SecretID: u.secretID()})
	if err == nil {
		u.Options.Contracts.recheck(ctx, g, metav1.ConditionTrue)
	} else if failure, ok := errors.AsType[*ProjectError](err); ok && failure.Outcome == project.Failed {
		u.Options.Contracts.recheck(ctx, g, metav1.ConditionFalse)
	}
	return err
}

// prepare stages the revision, has its plan reviewed, and takes a backup. It returns false if the guest already
// runs the revision.
func (u *ProjectUpdate) prepare(ctx context.Context) (needed bool, _ error) {
	g := u.Project.Guest()
	if u.Project.Has(u.Secret) {
		if works, err := u.works(ctx, u.Options.Warn); works || err != nil {
			return false, err
		}
	}
	if err := u.build(ctx, g); err != nil {
		return false, err
	}
	plan, err := u.plan(ctx, project.Stage)
	if err != nil {
		return false, err
	}
	if u.OnlyPull && !plan.ChangesImage() { // A timer that looks for new images must not run migrations.
		pulled := u.Secret
		u.Secret = u.Project.Secret.Data
		if works, err := u.works(ctx, func(string) {}); works || err != nil {
			return false, err
		}
		u.Secret = pulled
	}
	if err := u.Review(ctx, plan); err != nil {
		return false, err
	}
	backup, err := u.backUp(ctx, g)
	if err != nil {
		return false, err
	}
	// A move may have begun meanwhile.
	if g.Deployment, err = u.Client.Deployment(ctx, g.Deployment.Target); err != nil {
		return false, err
	}
	if _, err := u.Options.Contracts.CheckUpdate(ctx, g); err != nil {
		return false, err
	}
	result, err := u.ask(ctx, g, project.Request{Operation: project.Expect, SecretID: u.secretID(), Backup: backup})
	if err != nil {
		return false, err
	}
	u.CanRollBack = result.CanRollBack
	return true, nil
}

func (u *ProjectUpdate) plan(ctx context.Context, operation project.Operation) (*project.Plan, error) {
	result, err := u.ask(ctx, u.Project.Guest(), project.Request{Operation: operation, Secret: project.SecretOf(u.Secret)})
	if err != nil {
		return nil, err
	}
	if result.Plan == nil {
		return nil, errors.New("the guest has returned no plan")
	}
	return result.Plan, nil
}

// Preview has the plan reviewed as far as the guest knows it without a pull. It changes nothing.
func (u *ProjectUpdate) Preview(ctx context.Context) error {
	guest, err := u.Options.Contracts.CheckUpdate(ctx, u.Project.Guest())
	if guest == nil {
		return err
	}
	plan, err := u.plan(ctx, project.Preview)
	if errors.Is(err, errNoRunner) {
		u.Options.Warn("the guest can show a plan only after its next backup")
		return nil
	} else if err != nil {
		return err
	}
	return u.Review(ctx, plan)
}

// Previous returns the archive for a rollback, and the ID of the backup from before the update that it undoes.
// The ID is "" if that update has not run.
func (u *ProjectUpdate) Previous(ctx context.Context) (archive []byte, backup string, _ error) {
	if _, err := u.Options.Contracts.CheckUpdate(ctx, u.Project.Guest()); err != nil {
		return nil, "", err
	}
	result, err := u.ask(ctx, u.Project.Guest(), project.Request{Operation: project.Previous})
	if err != nil {
		return nil, "", fmt.Errorf("nothing was changed: %w", err)
	}
	if !v1alpha1.IsBackupID(result.Backup) {
		result.Backup = ""
	}
	return result.Archive, result.Backup, nil
}
