package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/internal/client/offerings"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// projectCheck fails about 45 seconds after a service has.
var projectCheck = v1alpha1.Check{Exec: &v1alpha1.ExecCheck{Command: []string{project.Program, "check"}}, PeriodSeconds: 15, TimeoutSeconds: 30}

// infra returns the project's Infra with the changes that the flags and the project ask for.
func (r *deployRun) infra(ctx context.Context) (*client.Deployment, error) {
	if i := slices.IndexFunc(r.ports, func(port string) bool { return strings.Contains(port, ":") }); i >= 0 {
		return nil, usage(r.cmd, "invalid --port %q: specify only the port that the service publishes, which is 8080 in \"8080:80\"", r.ports[i])
	}
	ports, err := provision.ParsePorts(r.ports)
	if err != nil {
		return nil, usage(r.cmd, "invalid --port %v", err)
	}
	guest, err := r.guest(r.cmd, r.factory)
	if err != nil {
		return nil, err
	}
	switch {
	case r.stored.Infra == nil && r.rollback:
		return nil, fmt.Errorf("there is no project %s: kubectl infra list shows the names", r.Name)
	case r.stored.Infra == nil:
		return r.newInfra(ctx, guest, ports)
	case r.from != "":
		return nil, fmt.Errorf("--from applies only to a new project: omit it, or replace the data with kubectl infra restore %s --from %s", r.args(), r.from)
	}
	d := view.AsDeployment(r.stored.Infra.Object.DeepCopyObject())
	c, changed := d.Declared(client.GuestContract), r.cmd.Flags().Changed
	size := guestdata.Size{ComputeResources: guest.Resources, MaxBackupSize: r.backupLimit.size}
	*c = *guestdata.Resized(r.stored.Guest(), size, func(message string) { r.warn("%s", message) })
	for flag, apply := range map[string]func(){
		"image": func() { c.Image = guest.Image }, "bidder": func() { c.BidderDIDs = guest.Bidders }, "port": func() { c.Ports = ports },
		"architecture": func() { c.Architecture = guest.Architecture }, "isolation": func() { c.Isolation = guest.Isolation },
	} {
		if changed(flag) {
			apply()
		}
	}
	r.warnOfClosedPorts(r.stored.Infra.Declared(client.GuestContract).Ports, c.Ports)
	if r.project != nil {
		c.Data.Paths = r.project.DataPaths(c.Data.Paths)
	}
	return d, nil
}

func (r *deployRun) newInfra(ctx context.Context, guest provision.GuestOptions, ports []v1alpha1.ContractPort) (*client.Deployment, error) {
	guest.UserData, guest.ReadyTimeout = compose.UserData, 0
	o := &provision.LastingOptions{
		GuestOptions: guest, Name: r.Name, Ports: ports, Checks: []v1alpha1.Check{projectCheck}, Secret: &r.stored.SecretRef, Prepare: compose.Prepare,
		MaxBackupSize: r.backupLimit.size,
	}
	var err error
	if o.From, err = r.source(ctx, r.factory); err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	if o.From != nil && o.From.Source.Deployment != nil {
		source := o.From.Source
		if !source.Deployment.IsProject() {
			return nil, fmt.Errorf("--from: %s is not a Compose project, so the services would not find its data", source)
		}
		o.DataPaths = source.Deployment.Declared(source.Contract).Data.Paths
	}
	if o.From != nil {
		r.sourceBytes = o.From.Backup.Size
		r.warn("the copy has the original's data and can reach the internet, so it may send the same mail and call the same webhooks; "+
			"if you have not switched those off, for example with --env-file, run kubectl infra stop %s", r.args())
	}
	o.DataPaths = r.project.DataPaths(o.DataPaths)
	d, err := provision.LastingDeployment(o)
	if err == nil {
		d.Meta.Labels = map[string]string{view.LabelProject: "true"}
	}
	return d, err
}

// checkHosts returns an error if all the hosts that it can find offer only processes, or if the user's own one is full.
func (r *deployRun) checkHosts(ctx context.Context, contract *v1alpha1.Contract) error {
	if err := hostadmin.CheckOwnRoom(ctx, r.client, contract, r.sourceBytes); err != nil {
		return err
	}
	search := &offerings.OfferSearch{Known: contract.BidderDIDs}
	if search.ReadCluster(ctx, r.client, r.options.Contracts) != nil {
		return nil //nolint:nilerr // an unsuitable guest also reports that it is
	}
	listed, _, err := search.Read(ctx, r.factory.clusterIdentities())
	listed = slices.DeleteFunc(listed, func(l offerings.ListedOffer) bool { return l.Offer == nil })
	if err != nil || len(listed) == 0 || slices.ContainsFunc(listed, func(l offerings.ListedOffer) bool { return !l.Offer.OnlyProcesses }) {
		return nil //nolint:nilerr // as above
	}
	return fmt.Errorf("%s offers only local guests, which cannot run Docker: start a development server with --guests=container, "+
		"or name another host with --bidder", listed[0].Name)
}

// preview prints the result of a dry run.
func (r *deployRun) preview(ctx context.Context, wanted *client.Deployment) (err error) {
	if r.dryRun == dryRunServer {
		if r.stored.Infra == nil {
			_, err = provision.Create(ctx, r.client, wanted, true)
		} else {
			_, err = guestdata.Reshape(ctx, r.client, r.stored.Guest(), wanted.Declared(client.GuestContract), r.options)
		}
		if err != nil {
			return err
		}
		if err := projects.WriteProjectSecret(ctx, r.client, r.stored, r.update.Secret, true); err != nil {
			return err
		}
		if r.stored.Infra != nil {
			if err := r.update.Preview(ctx); err != nil {
				return r.explain(ctx, err)
			}
		}
	}
	if r.client != nil && r.stored.Infra == nil {
		if err := r.checkHosts(ctx, &wanted.Spec.Contracts[0]); err != nil && r.dryRun == dryRunServer {
			return err
		} else if err != nil { // The output may be meant for another server.
			r.warn("%v", err)
		}
	}
	r.warnOfOmittedFiles()
	if r.output == "" {
		r.printOutcome(wanted, r.stored.Has(r.update.Secret), false)
		return nil
	}
	if len(r.update.Sources.Builds) > 0 {
		r.warn("the output contains no sources, so a guest can run it only if a deploy has built the same images there")
	}
	// Routes, approvals and other lists that deploy does not write stay out of the manifest, so that applying it keeps them.
	c := wanted.Declared(client.GuestContract)
	own := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: r.Name, Labels: map[string]string{view.LabelProject: "true"}}, Spec: v1alpha1.InfraSpec{
		Private: wanted.Spec.Private, Contracts: []v1alpha1.Contract{*c}, Checks: wanted.Spec.Checks,
		Secrets: []v1alpha1.ContractSecret{{Contract: c.Name, SecretRef: r.stored.SecretRef}},
		Backups: []v1alpha1.ContractBackup{{Contract: c.Name, SecretRef: ptr.Deref(wanted.Spec.BackupOf(c.Name), v1alpha1.ContractBackup{}).SecretRef}},
	}}
	infra, err := client.Draft(view.AsDeployment(own))
	if err != nil {
		return err
	}
	secret := r.stored.SecretWith(r.update.Secret)
	if secret.Size() > apivalidation.TotalAnnotationSizeLimitB/2 {
		r.warn("the Secret may be too large for a client-side apply: use kubectl apply --server-side --force-conflicts")
	}
	return r.encode(map[string]any{"apiVersion": "v1", "kind": "List", "items": []any{secret, infra}}, r.output)
}

// printOutcome prints the result, and what the user can do next.
func (r *deployRun) printOutcome(d *client.Deployment, sameProject, applied bool) {
	outcome := "updated"
	switch {
	case r.stored.Infra == nil:
		outcome = "created"
	case r.rollback:
		outcome = "rolled back"
	case r.rollout.ResumeOnly && applied: // An earlier run has written the Secret.
	case sameProject && applied:
		outcome = "started"
	case sameProject && equality.Semantic.DeepEqual(d.Spec.Contracts, r.before.Spec.Contracts):
		outcome = "unchanged"
	}
	r.steps.show("")
	fmt.Fprintf(r.Out, "%s %s%s\n", d.Target, outcome, r.dryRun.suffix())
	if r.project == nil || r.quiet {
		return
	}
	r.printPorts(d)
}
