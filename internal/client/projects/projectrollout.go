package projects

import (
	"context"
	"fmt"
	"io"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/client/secrets"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// updateInPlace runs the rollout, and waits until the guest's status shows its result.
func (u *ProjectUpdate) updateInPlace(ctx context.Context, guest *v1alpha1.ComputeContract, wanted *v1alpha1.Contract) (*client.Deployment, error) {
	p, r := u.bind(u.Project.Infra), &u.Rollout
	p.guest, p.paths = guest, wanted.Data.Paths
	if u.Project.Secret != nil {
		p.deployed = u.Project.Secret.Data
	}
	r.Deployed = project.SecretOf(p.deployed)
	r.Routes = watchedRoutes(u.Project.Infra.Spec)
	if failing := compute.Condition(guest, v1alpha1.ConditionHealthy, metav1.ConditionFalse); failing != nil && len(guest.Spec.Checks) > 1 {
		r.OtherFailure = failing.Message
	}
	err := r.Run(ctx)
	u.publish(ctx, p.stored.Guest())
	switch {
	case r.State == rollout.Unchanged && err == nil:
		if r.Kind == project.Pull || r.HasPullPolicy() { // With the new token, the guest would pull again without a backup.
			u.Secret = p.deployed
		}
		err = p.save(ctx, u.Secret)
	case err != nil && !r.Applied && r.State != rollout.Switching:
		err = fmt.Errorf("nothing was changed: %w", err)
	}
	u.hasNewData = err == nil && r.Files.Fills() && !r.SkipBackup
	return p.stored.Infra, err
}

// watchedRoutes returns the names and the TCP ports that lead to the project's guest.
func watchedRoutes(spec *v1alpha1.InfraSpec) (routes []project.Route) {
	for _, route := range compute.AllRoutes(spec) {
		if _, isTCP := compute.TCPListen(route.Host); route.Contract == client.GuestContract {
			routes = append(routes, project.Route{Host: route.Host, Port: int(route.Port), TCP: isTCP})
		}
	}
	return routes
}

// publish waits until the guest's status shows what the runner reports. A project that the command has not changed may only
// be starting, so its failure keeps the usual threshold.
func (u *ProjectUpdate) publish(ctx context.Context, g client.DeclaredGuest) {
	if u.runner == nil {
		return
	}
	if result, err := u.runner.ask(project.Request{Operation: project.Check}, io.Discard); err == nil || result != nil && u.Rollout.Applied {
		recheck(ctx, u.Options.Contracts, g, result)
	}
}

// liveProject implements rollout.Project.
type liveProject struct {
	*ProjectUpdate
	// stored has the objects as they were last read, and deployed has the data that the Secret must still have.
	stored   Project
	deployed map[string][]byte
	guest    *v1alpha1.ComputeContract
	paths    []string
}

// bind connects the rollout to the guest of a deployment.
func (u *ProjectUpdate) bind(d *client.Deployment) *liveProject {
	p := &liveProject{ProjectUpdate: u, stored: *u.Project}
	p.stored.Infra = d
	u.Rollout.Project, u.Rollout.Wanted = p, project.SecretOf(u.Secret)
	return p
}

func (p *liveProject) Ask(ctx context.Context, q project.Request, data func(io.Writer) error) (*project.Result, error) {
	result, err := p.askWithData(ctx, p.stored.Guest(), q, data)
	if result == nil {
		return nil, err
	}
	return result, nil
}

func (p *liveProject) Build(ctx context.Context) error { return p.build(ctx, p.stored.Guest()) }

func (p *liveProject) Review(ctx context.Context, plan *project.Plan) error {
	return p.ProjectUpdate.Review(ctx, plan)
}

// BackUp is alive for as long as it polls the backup.
func (p *liveProject) BackUp(ctx context.Context, alive func()) (string, error) {
	o, last := *p.Options, time.Now()
	o.Report = func(progress client.Progress) {
		p.Options.Report(progress)
		if time.Since(last) > project.PauseLease/10 {
			alive()
			last = time.Now()
		}
	}
	return p.backUp(ctx, p.stored.Guest(), &o)
}

func (p *liveProject) Report(step string) { p.report(step) }

func (p *liveProject) Warn(message string) { p.Options.Warn(printable.Line(message)) }

func (p *liveProject) Confirm(ctx context.Context) error {
	d, err := p.Client.Deployment(ctx, p.stored.Infra.Target)
	if err != nil {
		return err
	}
	if _, err := updatableGuest(ctx, p.Options.Contracts, client.DeclaredGuest{Deployment: d, Contract: client.GuestContract}); err != nil {
		return err
	}
	if p.stored.Secret, err = secrets.Read(ctx, p.Client, p.stored.SecretRef); err != nil {
		return err
	}
	if !p.stored.Has(p.deployed) && (p.stored.Secret != nil || p.deployed != nil) {
		return errDeployedMeanwhile
	}
	return nil
}

func (p *liveProject) Write(ctx context.Context, secret project.Secret) error {
	data, err := p.Complete(map[string][]byte{project.KeyArchive: secret.Archive, project.KeyRegistry: secret.Credentials})
	if err != nil {
		return err
	}
	data[project.KeyRegistry] = secret.Credentials // The runner expects exactly these bytes.
	if err := p.save(ctx, data); err != nil {
		return err
	}
	p.deployed = data
	DeliverSecret(ctx, p.Options.Contracts, p.guest)
	p.report("Updating the project")
	return nil
}

// save declares the new directories before it writes the Secret, so that no service can fill one that is not backed up.
func (p *liveProject) save(ctx context.Context, data map[string][]byte) error {
	d, err := guestdata.SetDataPaths(ctx, p.Client, p.stored.Guest(), p.paths, p.Options)
	if err != nil {
		return fmt.Errorf("the project's new directories cannot be added to its backups: %w", err)
	}
	p.stored.Infra = d
	if p.stored.Has(data) {
		return nil
	}
	return WriteProjectSecret(ctx, p.Client, &p.stored, data, false)
}
