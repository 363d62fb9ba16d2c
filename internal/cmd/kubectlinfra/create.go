package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// createOptions contains the flags of `kubectl infra create`.
type createOptions struct {
	guestFlags
	accessFlags
	Streams
	ports, data   []string
	checks        []string
	from, prepare string
	public, wait  bool
	backupLimit   backupLimitFlag
	ttl           time.Duration
	dryRun        dryRunMode
	output        string
	// contract is the part of the name after a slash, or "".
	contract string
	// sourceBytes is the size of the backup that --from names, or of the data that deploy sends, or 0.
	sourceBytes int64
	// needsDeploy is true for a project that cannot start without the files or the images that deploy sends.
	needsDeploy bool
}

// newCreate returns `kubectl infra create`.
func newCreate(f *factory, s Streams) *cobra.Command {
	o := &createOptions{Streams: s}
	cmd := &cobra.Command{
		Use:        "create NAME[/CONTRACT]",
		SuggestFor: []string{"launch", "new"},
		Short:      "Create a guest that stays until you delete it",
		Long: "Create a guest that stays until you delete it, and wait until you can log in. The guest belongs to a private Infra, " +
			"and keeps its disk if it powers off. Its host, size and addresses are public in any case.\n\n" +
			"With NAME/CONTRACT, the guest is added to the Infra NAME, which is created if necessary. The guests of one Infra can --connect to each other.\n\n" +
			"With --data, the directories are backed up every hour, and restored into each guest that replaces this one. The contract gets " +
			"replace: OnChange. Your user data must create the directories; without --user-data, they are created empty. If an earlier " +
			"guest with this name has left backups, the newest one is restored.\n\n" +
			"With --check, the command also waits until the guest's service works. If a check fails later, the guest is shown as Unhealthy, " +
			"and keeps running. --from does not copy checks.\n\n" +
			"If you press Ctrl-C or --timeout expires, the Infra stays and the request continues.",
		Example: "  kubectl infra create dev\n  kubectl infra create web --cpu 2 --memory 4Gi --port 80 --port admin=8080 --user-data setup.sh\n" +
			"  kubectl infra create db --data /etc/postgresql --data /var/lib/postgresql --prepare install.sh --check 5432\n  kubectl infra create copy --from db@latest\n" +
			"  kubectl infra create app --user-data setup.sh --check 8080/healthz --check 'pg_isready -q'\n" +
			"  kubectl infra create shop/web --connect db:5432 --secret shop\n" +
			"  kubectl infra create web --dry-run -o yaml > web.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := o.deployment(cmd, f, args)
			if err != nil {
				return err
			}
			return o.run(cmd, f, d)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	flags := cmd.Flags()
	o.addFlags(flags, "How long to wait until the guest is ready.")
	o.addAccessFlags(cmd)
	flags.StringSliceVarP(&o.ports, "port", "p", nil, "TCP port of the guest to expose, such as 80 or http=8080. The host chooses the public port. You can repeat the flag.")
	flags.StringArrayVar(&o.data, "data", nil, "Directory of the guest to back up, such as /var/lib/postgresql. You can repeat the flag, or separate directories with commas.")
	o.backupLimit.add(flags)
	flags.StringVar(&o.prepare, "prepare", "", "File with a script that installs packages in each new guest, before the data arrives. It requires --data.")
	flags.StringVar(&o.from, "from", "", `Start with the data of a backup: NAME[/CONTRACT]@ID, where ID can be "latest". --data defaults to the paths of that guest.`)
	flags.StringArrayVar(&o.checks, "check", nil, "Check that must pass for the guest to be ready: a TCP port (8080), a port and an HTTP path (8080/healthz), "+
		"or a shell command that runs as root. You can repeat the flag.")
	completeFlag(cmd, "check", cobra.NoFileCompletions)
	completeFlag(cmd, "data", cobra.NoFileCompletions)
	completeFlag(cmd, "from", cobra.NoFileCompletions)
	flags.BoolVar(&o.public, "public", false, "Publish the deployment, including its user data, as a record that anyone can read.")
	flags.DurationVar(&o.ttl, "ttl", 0, "Delete the guest and its disk after this time. The deployment is then an EphemeralInfra. By default, there is no deadline.")
	flags.BoolVar(&o.wait, "wait", true, "Wait until the guest is ready.")
	flags.StringVarP(&o.output, "output", "o", "", "Output format. One of: (json, name, yaml).")
	completeFlag(cmd, "output", oneOf("json", "name", "yaml"))
	o.dryRun.addFlagWithOptionalValue(cmd)
	return cmd
}

// deployment validates the command line, and returns the deployment to create.
func (o *createOptions) deployment(cmd *cobra.Command, f *factory, args []string) (*client.Deployment, error) {
	switch {
	case len(args) == 0:
		return nil, usage(cmd, "specify a name for the guest, as in `kubectl infra create dev`")
	case len(args) > 1 && o.dryRun != dryRunNone:
		return nil, usage(cmd, "specify exactly one name, got %q: a value of --dry-run requires '=', as in --dry-run=server", args)
	case len(args) > 1:
		return nil, usage(cmd, "specify exactly one name, got %q: to run a program in the guest, use kubectl infra exec afterwards", args)
	case !slices.Contains([]string{"", "name", "json", "yaml"}, o.output):
		return nil, usage(cmd, "unable to match a printer suitable for the output format %q, allowed formats are: json,name,yaml", o.output)
	case f.ephemeral && o.ttl == 0:
		return nil, usage(cmd, "--ephemeral requires --ttl, such as --ttl 8h")
	case o.ttl != 0 && (len(o.data) > 0 || o.from != ""):
		return nil, usage(cmd, "an EphemeralInfra has no backups, so --ttl cannot be combined with --data or --from")
	case o.ttl != 0 && checkTTL(cmd, o.ttl) != nil:
		return nil, checkTTL(cmd, o.ttl)
	}
	if err := o.checkTimeout(cmd); err != nil {
		return nil, err
	}
	ports, err := provision.ParsePorts(o.ports)
	if err != nil {
		return nil, usage(cmd, "invalid --port %v", err)
	}
	checks, err := provision.ParseChecks(o.checks)
	if err != nil {
		return nil, usage(cmd, "invalid --check %v", err)
	}
	guest, err := o.guest(cmd, f)
	if err != nil {
		return nil, err
	}
	// A short --timeout limits only this command. It must not make the request fail.
	if o.timeout <= defaultReadyTimeout {
		guest.ReadyTimeout = 0
	}
	if o.public && guest.UserData != "" {
		fmt.Fprintf(o.Err, "Warning: with --public, anyone can read the user data from %s; if it contains a secret, omit --public\n", o.userData)
	}
	lasting := &provision.LastingOptions{GuestOptions: guest, Name: args[0], Ports: ports, Checks: checks, Public: o.public, TTL: o.ttl}
	if err := o.splitName(lasting); err != nil {
		return nil, err
	}
	if err := o.addAccess(lasting); err != nil {
		return nil, err
	}
	return o.withData(cmd.Context(), f, lasting)
}

// splitName moves the contract from NAME/CONTRACT to its own field.
func (o *createOptions) splitName(lasting *provision.LastingOptions) error {
	name, contract, found := strings.Cut(lasting.Name, "/")
	switch {
	case !found:
	case view.IsType(name):
		return fmt.Errorf("invalid name %q: %s is a type, so omit it or choose another name", lasting.Name, name)
	case len(validation.IsDNS1123Label(contract)) > 0:
		return fmt.Errorf("invalid name %q: after the slash, use at most 63 lower case letters, digits and '-', as in shop/db", lasting.Name)
	case o.ttl != 0:
		return errors.New("--ttl applies to a whole deployment, so it cannot be combined with NAME/CONTRACT")
	}
	lasting.Name, lasting.Contract, o.contract = name, contract, contract
	return nil
}

func (o *createOptions) contractName() string { return cmp.Or(o.contract, client.GuestContract) }

// withData adds the flags about data, and returns the deployment.
func (o *createOptions) withData(ctx context.Context, f *factory, lasting *provision.LastingOptions) (_ *client.Deployment, err error) {
	lasting.DataPaths, lasting.MaxBackupSize = provision.ParseDirectories(o.data), o.backupLimit.size
	if lasting.Prepare, err = readScript("--prepare", o.prepare, "a script"); err != nil {
		return nil, err
	}
	if o.prepare != "" && !strings.HasPrefix(strings.TrimPrefix(lasting.Prepare, "\ufeff"), "#!") {
		return nil, fmt.Errorf("--prepare %q is not a script: make #!/bin/sh its first line", o.prepare)
	}
	if lasting.From, err = o.source(ctx, f); err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	if lasting.From != nil {
		o.sourceBytes = lasting.From.Backup.Size
	}
	for _, warning := range lasting.DataWarnings() {
		fmt.Fprintln(o.Err, "Warning: "+warning)
	}
	return provision.LastingDeployment(lasting)
}

// source returns the backup that --from names, or nil without that flag. A client dry run reads the
// cluster only if the flags are incomplete.
func (o *createOptions) source(ctx context.Context, f *factory) (*guestdata.BackupRef, error) {
	switch {
	case o.from == "":
		return nil, nil
	case o.dryRun == dryRunClient && len(o.data) > 0 && !guestdata.IsLatest(o.from):
		return guestdata.ParseBackupRef(o.from)
	}
	c, err := f.client()
	if err != nil {
		return nil, err
	}
	data, err := f.dataOptions(c, o.Streams, o.progress(o.Streams))
	if err != nil {
		return nil, err
	}
	return guestdata.FindBackup(ctx, c, client.DeclaredGuest{}, o.from, data)
}

// awaitData waits until the guest has its data, and says if that data comes from an earlier guest.
func (o *createOptions) awaitData(ctx context.Context, f *factory, c *client.Client, d *client.Deployment, p *progress) error {
	data, err := f.dataOptions(c, o.Streams, p)
	if err != nil || !d.HasData(o.contractName()) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	id, err := c.AwaitData(ctx, client.DeclaredGuest{Deployment: d, Contract: o.contractName()}, data)
	if err == nil && id != "" && o.from == "" {
		remedy := "to start empty, run kubectl infra restore " + path.Join(d.Name, o.contract) + " --from none"
		if o.needsDeploy {
			remedy = "deploy replaces only the data that you name with --replace-data"
		}
		data.Warn(fmt.Sprintf("an earlier guest with this name has left backups, so the guest has the data of backup %s; %s", view.ShortID(id), remedy))
	}
	return err
}

func (o *createOptions) run(cmd *cobra.Command, f *factory, d *client.Deployment) error {
	if o.dryRun == dryRunClient {
		return o.printResult(d)
	}
	ctx, p := cmd.Context(), o.progress(o.Streams)
	c, err := f.client()
	if err != nil {
		return err
	}
	stop, create := f.reportSlowServer(), provision.Create
	if err = provision.CheckNameIsFree(ctx, c.FailFast(), d.Name); err != nil && o.contract != "" {
		if _, missing := c.FailFast().Deployment(ctx, d.Target); missing == nil {
			create, err = provision.AddGuest, nil
		}
	}
	stop()
	if err != nil {
		return err
	}
	if err := hostadmin.CheckOwnRoom(ctx, c, d.Declared(o.contractName()), o.sourceBytes); err != nil && o.wait && o.dryRun == dryRunNone {
		return err
	} else if err != nil { // The request can wait for room.
		fmt.Fprintf(o.Err, "Warning: %v\n", err)
	}
	args := path.Join(d.Name, o.contract) + repeatFlags(cmd.Flags(), serverFlags...)
	created, err := create(ctx, c, d, o.dryRun == dryRunServer)
	switch {
	case client.IsOutage(err) && o.dryRun == dryRunNone:
		fmt.Fprintf(o.Err, "Warning: %s may have been created; to check, run kubectl infra list %s\n", d.Describe(), args)
		return err
	case err != nil:
		return err
	case o.dryRun == dryRunServer:
		return o.printResult(d)
	case !o.wait:
		return o.printResult(created)
	}
	p.show("Requesting a guest for " + d.Describe())
	var ready *client.Deployment
	if err = o.awaitData(ctx, f, c, created, p); err == nil {
		ready, err = o.await(ctx, c, client.DeclaredGuest{Deployment: created, Contract: o.contractName()}, p)
	}
	p.show("")
	if err != nil {
		return notReady(ctx, d, args, err)
	}
	f.warnOfRecovery(ctx, o.Streams, c, client.DeclaredGuest{Deployment: ready, Contract: o.contractName()})
	if err := o.printResult(ready); err != nil || o.output != "" || o.quiet {
		return err
	}
	o.printAccess(ready, args+repeatFlags(cmd.Flags(), "contracts-kubeconfig"))
	return nil
}

// notReady returns the error for a deployment that was created, but whose guest is not ready.
func notReady(ctx context.Context, d *client.Deployment, args string, cause error) error {
	if client.IsAbsent(cause) {
		return cause
	}
	advice := fmt.Sprintf("The %s was not deleted.\n  To follow it: kubectl infra list -o wide -w %s\n"+
		"  To see the output of its user data: kubectl infra logs %[2]s\n  To delete it: kubectl infra delete %[2]s", d.Describe(), args)
	if ctx.Err() != nil {
		return &exit{code: interrupted, err: fmt.Errorf("interrupted before the guest was ready\n%s", advice)}
	}
	return fmt.Errorf("%w\n%s", cause, advice)
}

func (o *createOptions) printResult(d *client.Deployment) (err error) {
	switch {
	case o.output == "" && o.contract != "":
		_, err = fmt.Fprintf(o.Out, "%s contract/%s created%s\n", d.Target, o.contract, o.dryRun.suffix())
		return err
	case o.output == "":
		_, err = fmt.Fprintf(o.Out, "%s created%s\n", d.Target, o.dryRun.suffix())
		return err
	case o.output == "name":
		_, err = fmt.Fprintln(o.Out, d.Target)
		return err
	case o.dryRun == dryRunNone:
		return o.encode(manifest(d), o.output)
	}
	fields, err := client.Draft(d)
	if err != nil {
		return err
	}
	return o.encode(fields, o.output)
}

// printAccess prints the guest's ports and the command that logs in to it.
func (o *createOptions) printAccess(d *client.Deployment, args string) {
	for i := range d.Status.Guests {
		for _, e := range d.Status.Guests[i].Endpoints {
			if e.Name != sshEndpoint && d.Status.Guests[i].Contract == o.contractName() {
				fmt.Fprintf(o.Out, "The port %s is reachable at %s.\n", e.Name, addressCell(e))
			}
		}
	}
	if c := d.Declared(o.contractName()); c != nil && c.Data != nil {
		fmt.Fprintf(o.Out, "Only the data in %s is backed up.\n", strings.Join(c.Data.Paths, ", "))
		if len(o.checks) == 0 {
			fmt.Fprintln(o.hints(), "Add a check (--check, or spec.checks), so that a move keeps the old guest until the service works in the new one.")
		}
	}
	if o.ttl != 0 {
		fmt.Fprintf(o.Out, "The guest and its disk are deleted after %s.\n", units.FormatDuration(o.ttl))
	}
	fmt.Fprintf(o.hints(), "To log in, run: kubectl infra ssh %s\n", args)
}
