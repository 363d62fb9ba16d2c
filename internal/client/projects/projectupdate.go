package projects

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ProjectUpdate deploys a revision of a Compose project. The caller must close it.
type ProjectUpdate struct {
	Client  *client.Client
	Options *client.DataOptions
	Project *Project
	Connect Connect
	// Secret is the data of the Secret to deploy.
	Secret  map[string][]byte
	Sources Sources
	// Complete returns the data of a Secret, given the part of it that the runner reads.
	Complete func(part map[string][]byte) (map[string][]byte, error)
	// Rollout has the options and the files of the update, and later its result.
	Rollout rollout.Rollout
	// Log receives the guest's output, which can contain the project's variables.
	Log io.Writer
	// Review receives the plan before anything changes. An error cancels the update.
	Review func(context.Context, *project.Plan) error
	// ReviewSecrets takes the place of Review if there is no guest yet, which could have a plan.
	ReviewSecrets func(context.Context) error
	// AwaitFirstGuest waits until the guest of a project has its data and its Secret.
	AwaitFirstGuest func(context.Context, *client.Deployment) (*client.Deployment, error)

	runner *runnerSession
	// hasNewData is true if an update in place has filled a target.
	hasNewData bool
}

// Close ends the connection to the guest.
func (u *ProjectUpdate) Close() {
	if u.runner != nil {
		_ = u.runner.Close() // Every request has its result.
		u.runner = nil
	}
}

func (u *ProjectUpdate) report(step string) { u.Options.Report(client.Progress{Step: step}) }

func (u *ProjectUpdate) ask(ctx context.Context, g client.DeclaredGuest, q project.Request) (*project.Result, error) {
	return u.askWithData(ctx, g, q, nil)
}

// askWithData sends a request to the runner, followed by what data writes unless it is nil. The controller installs the runner
// before each backup, so this requests a backup if the guest lacks it.
func (u *ProjectUpdate) askWithData(ctx context.Context, g client.DeclaredGuest, q project.Request, data func(io.Writer) error) (_ *project.Result, err error) {
	if u.runner == nil {
		u.runner, err = openRunner(ctx, u.Connect, g)
	}
	if errors.Is(err, errNoRunner) && u.Options.IsDryRun() {
		return nil, fmt.Errorf("the guest can show a plan only after its next backup, so first run kubectl infra backup %s", g.Args())
	}
	if errors.Is(err, errNoRunner) {
		u.report("Taking a backup, with which the controller installs the project's runner")
		_, failed := guestdata.Backup(ctx, u.Client, g, false, u.Options)
		if u.runner, err = openRunner(ctx, u.Connect, g); err != nil {
			err = errors.Join(err, failed)
		}
	}
	if err != nil {
		return nil, err
	}
	if slices.Contains([]project.Operation{project.Stage, project.BuildImages, project.Reuse, project.Send}, q.Operation) {
		q.HostFree = u.hostFree(ctx, g)
	}
	if data != nil {
		return u.runner.askWithData(q, u.Log, data)
	}
	return u.runner.ask(q, u.Log)
}

// hostFree returns nil unless the free space of a guest's host is known.
func (u *ProjectUpdate) hostFree(ctx context.Context, g client.DeclaredGuest) *int64 {
	p, err := u.Options.Contracts.DeclaredPair(ctx, g)
	if err != nil || p.Current == nil {
		return nil
	}
	if free, known := hostadmin.HostFreeBytes(ctx, u.Options.Contracts, p.Current); known {
		return &free
	}
	return nil
}

// Create creates the Secret and the Infra, waits until the project works, and backs it up.
func (u *ProjectUpdate) Create(ctx context.Context, wanted *client.Deployment) (*client.Deployment, error) {
	if _, err := provision.Create(ctx, u.Client, wanted, true); err != nil { // A refused Infra must not leave a Secret.
		return nil, err
	}
	if err := WriteProjectSecret(ctx, u.Client, u.Project, u.Secret, false); err != nil {
		return nil, err
	}
	created, err := provision.Create(ctx, u.Client, wanted, false)
	if err != nil {
		return nil, err
	}
	u.report("Requesting a guest for " + created.Describe())
	return u.awaitStart(ctx, created)
}

func (u *ProjectUpdate) awaitStart(ctx context.Context, d *client.Deployment) (_ *client.Deployment, err error) {
	g := client.DeclaredGuest{Contract: client.GuestContract}
	if g.Deployment, err = u.AwaitFirstGuest(ctx, d); err != nil {
		return nil, err
	}
	u.bind(g.Deployment)
	err = u.Rollout.Start(ctx, u.hasSupplies())
	if u.Rollout.Applied {
		u.publish(ctx, g)
	}
	if err != nil {
		return nil, err
	}
	u.Close()
	if g.Deployment, err = u.Client.AwaitReady(ctx, g, u.Options); err != nil {
		return nil, err
	}
	u.backUpNewData(ctx, g)
	return g.Deployment, nil
}

// BackUpImports backs up the data that Update has sent, if any. It follows the conclusion of a replacement, which a guest that restores
// this backup must not find open.
func (u *ProjectUpdate) BackUpImports(ctx context.Context, g client.DeclaredGuest) {
	if u.hasNewData {
		u.backUpNewData(ctx, g)
	}
}

func (u *ProjectUpdate) backUpNewData(ctx context.Context, g client.DeclaredGuest) {
	if _, err := u.backUp(ctx, g, u.Options); err != nil {
		u.Options.Warn(fmt.Sprintf("the project works, but %v", err))
	}
}

// backUp also returns the ID of a backup that has a flaw.
func (u *ProjectUpdate) backUp(ctx context.Context, g client.DeclaredGuest, o *client.DataOptions) (id string, _ error) {
	backup, err := guestdata.Backup(ctx, u.Client, g, false, o)
	if flaw, stored := errors.AsType[*guestdata.FlawError](err); stored {
		return flaw.BackupID, err
	} else if err != nil {
		return "", err
	}
	u.report("Backed up as " + view.ShortID(backup.ID))
	return backup.ID, nil
}

// Update applies the revision in place, and then moves the project if the contract requires that.
func (u *ProjectUpdate) Update(ctx context.Context, wanted *v1alpha1.Contract) (*client.Deployment, error) {
	if err := u.raiseLimitFirst(ctx, wanted.Data); err != nil {
		return nil, err
	}
	if err := u.growFirst(ctx, wanted); err != nil {
		return nil, fmt.Errorf("the project was not updated, because its guest must grow first: %w", err)
	}
	g := u.Project.Guest()
	guest, err := CheckUpdate(ctx, u.Options.Contracts, g)
	moving := errors.Is(err, ErrMoving) && u.Project.Has(u.Secret) && !u.Rollout.Files.HasInstructions() // An earlier run may have begun the move.
	switch {
	case u.Rollout.ResumeOnly && errors.Is(err, ErrMoving):
		return nil, err
	case u.Rollout.Unattended && (errors.Is(err, ErrMoving) || errors.Is(err, errStopped) || err == nil && guest == nil):
		return nil, ErrSkipped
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
	result, err := guestdata.Reshape(ctx, u.Client, g, wanted, u.Options)
	if err != nil {
		return nil, fmt.Errorf("the project is up to date, but its guest is not: %w", err)
	}
	if moving {
		return result.Deployment, u.checkFilesAfterMove(ctx, result.Deployment)
	}
	return result.Deployment, nil
}

// updateBeforeStart edits the contract first, because its size or host may be why it has no guest.
func (u *ProjectUpdate) updateBeforeStart(ctx context.Context, wanted *v1alpha1.Contract) (*client.Deployment, error) {
	if err := u.ReviewSecrets(ctx); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	p := u.bind(u.Project.Infra)
	p.paths = wanted.Data.Paths
	if err := p.save(ctx, u.Secret); err != nil {
		return nil, err
	}
	now := *u.Options
	now.Wait = false
	result, err := guestdata.Reshape(ctx, u.Client, p.stored.Guest(), wanted, &now)
	if err != nil {
		return nil, err
	}
	return u.awaitStart(ctx, result.Deployment)
}

// Preview has the plan reviewed as far as the guest knows it without a pull. It changes nothing.
func (u *ProjectUpdate) Preview(ctx context.Context) error {
	guest, err := CheckUpdate(ctx, u.Options.Contracts, u.Project.Guest())
	if err != nil {
		return err
	} else if guest == nil {
		return u.ReviewSecrets(ctx)
	}
	u.bind(u.Project.Infra)
	return u.Rollout.Preview(ctx)
}

// Previous returns the archive for a rollback, and the ID of the backup from before the update that it undoes.
// The ID is "" if that update has not run.
func (u *ProjectUpdate) Previous(ctx context.Context) (archive []byte, backup string, _ error) {
	if _, err := CheckUpdate(ctx, u.Options.Contracts, u.Project.Guest()); err != nil {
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

// raiseLimitFirst applies a higher data.maxSize before an update, because its builds and its backup can require that.
func (u *ProjectUpdate) raiseLimitFirst(ctx context.Context, wanted *v1alpha1.ContractData) error {
	g := u.Project.Guest()
	if wanted.SizeLimit() <= g.Deployment.Declared(g.Contract).Data.SizeLimit() {
		return nil
	}
	result, err := guestdata.SetBackupLimit(ctx, u.Client, g, wanted.MaxSize, u.Options)
	if err != nil {
		return fmt.Errorf("the project was not updated: %w", err)
	}
	u.report("Raised the limit of the backups to " + units.FormatSize(wanted.SizeLimit()))
	u.Project.Infra = result.Deployment
	return nil
}
