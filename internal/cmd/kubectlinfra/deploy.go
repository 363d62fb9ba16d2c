package kubectlinfra

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/checkout"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/guest/redact"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// deployOptions contains the flags of `kubectl infra deploy`.
type deployOptions struct {
	// createOptions has the flags that describe the guest.
	createOptions
	compose.Options
	instructions                          checkout.Instructions
	registryAuth                          string
	accepted                              []string
	pull, build, rollback, yes, stopFirst bool
	rollout                               rollout.Options
}

// newDeploy returns `kubectl infra deploy`.
func newDeploy(f *factory, s Streams) *cobra.Command {
	o := &deployOptions{createOptions: createOptions{Streams: s}}
	cmd := &cobra.Command{
		Use:        "deploy [NAME]",
		SuggestFor: []string{"up"},
		Short:      "Create or update a guest from a Docker Compose project",
		Long: "Create or update a guest from a Docker Compose project. The files and the default NAME are found as docker compose finds them. " +
			"The project goes into the Secret NAME-compose, and the Infra NAME runs it with backups and a check.\n\n" +
			"An update pulls or builds the images in the guest, shows its plan, takes a backup, and only then changes anything. " +
			"Pulled images stay pinned until you change their references or use --pull, unless a service has pull_policy: always. A build uses the current base images. " +
			"If a flag for the guest, the profiles, the builds, the registry or the mounts is omitted, it keeps its value. A new size, host or port moves the project " +
			"to a new guest after the update.\n\nIf you press Ctrl-C or --timeout expires, an update that has begun continues.",
		Example: "  kubectl infra deploy\n  kubectl infra deploy blog -f compose.yaml -f compose.prod.yaml --env-file prod.env --memory 2Gi\n" +
			"  kubectl infra deploy --pull --rollback-on-failure\n  kubectl infra deploy blog --rollback\n  kubectl infra deploy staging --from blog@latest\n" +
			"  kubectl infra deploy --import db=db.tar.gz\n  kubectl infra deploy --import db=db.tar.gz --replace-data db --replace-data ./uploads\n  kubectl infra deploy --dry-run -o yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.validate(cmd, args); err != nil {
				return err
			}
			ctx, cancel := context.WithCancelCause(cmd.Context())
			defer cancel(nil)
			r := &deployRun{deployOptions: o, cmd: cmd, factory: f, steps: o.progress(s)}
			r.deadline = time.AfterFunc(o.timeout, func() { cancel(context.DeadlineExceeded) })
			defer r.deadline.Stop()
			err := r.run(ctx)
			r.steps.show("")
			switch {
			case err != nil && cmd.Context().Err() != nil:
				return &exit{code: interrupted, err: errors.New("interrupted: a build or an upload stops, but whatever else has begun continues; to finish the deploy, run the command again")}
			case err != nil && ctx.Err() != nil:
				return fmt.Errorf("the project was not ready after %s; to keep waiting, run the command again: %w", o.timeout, err)
			case err != nil && r.isUndecided(err):
				return &exit{code: model.ExitUndecided, err: err}
			}
			return err
		},
		ValidArgsFunction: f.completeContracts(client.Infras),
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&o.Files, "file", "f", nil, "Compose file. You can repeat the flag. Defaults to compose.yaml and its override.")
	flags.StringArrayVar(&o.EnvFiles, "env-file", nil, "File with the project's variables. You can repeat the flag. Defaults to .env.")
	flags.StringArrayVar(&o.Profiles, "profile", nil, `Profile whose services also run. You can repeat the flag. "" selects none.`)
	flags.StringVar(&o.registryAuth, "registry-auth", "", `Docker's config.json with the passwords for private images. "" removes the passwords.`)
	flags.StringArrayVar(&o.instructions.Skipped, "skip-mount", nil, `Mounted path whose contents are not uploaded, such as ./data. It adds to the paths of earlier deploys, and "" forgets those. You can repeat the flag.`)
	flags.StringArrayVar(&o.instructions.Imports, "import", nil, "Fill a named volume or an absolute mount that has no data: VOLUME=SOURCE, where SOURCE is a directory, "+
		"a tar file that may be compressed with gzip, Zstandard or bzip2, or - for the standard input. You can repeat the flag. It is not remembered.")
	flags.StringArrayVar(&o.instructions.ImportDirs, "import-dir", nil, `Import only one directory of a source: VOLUME=DIRECTORY, where "." is all of it. You can repeat the flag.`)
	flags.StringArrayVar(&o.instructions.Replaced, "replace-data", nil, "Volume or mounted path whose data in the guest is discarded for your import or your copy. "+
		"The command first stops the services that use it, and takes a backup. You can repeat the flag. It is not remembered.")
	flags.StringArrayVar(&o.accepted, "accept", nil, "Accept what is refused if nobody can be asked: lost-variable=VARIABLE, empty-service=SERVICE or "+
		"other-project=NAME. You can repeat the flag, or separate names with commas. It is not remembered.")
	flags.BoolVar(&o.pull, "pull", false, "Pull every tag again, including those of base images, and pin the images that it now names. "+
		"With NAME, and without a Compose file in the current directory, this uses the deployed project, and builds nothing.")
	o.addRolloutFlags(flags)
	flags.BoolVar(&o.build, "build", false, "Build every service that has a build, even if its image names a registry.")
	flags.BoolVar(&o.rollback, "rollback", false, "Return to the last project that worked, with its images.")
	o.addPlacementFlags(flags)
	o.backupLimit.add(flags)
	flags.StringSliceVarP(&o.ports, "port", "p", nil, `Published TCP port that anyone can reach, such as 80 or http=8080. The host chooses the public port. You can repeat the flag. "" closes all.`)
	flags.StringVar(&o.from, "from", "", `Start a new project with the data of a backup: NAME@ID, where ID can be "latest".`)
	flags.BoolVar(&o.stopFirst, "stop-first", false, "In a move or a restore, end the old guest before the new one starts if the host has no room for both.")
	flags.BoolVarP(&o.yes, "yes", "y", false, "Do not ask for confirmation. This does not replace --accept. A rollback then keeps the present data, and a large mount keeps the files that Git ignores.")
	flags.DurationVar(&o.timeout, "timeout", time.Hour, "How long to wait until the project works. Without this flag, the time starts again while data is uploaded.")
	flags.BoolVarP(&o.quiet, "quiet", "q", false, "Do not print progress messages.")
	flags.StringVarP(&o.output, "output", "o", "", "With --dry-run, print the Secret and the Infra. One of: (json, yaml).")
	completeFlag(cmd, "output", oneOf("json", "yaml"))
	completeFlag(cmd, "accept", cobra.NoFileCompletions)
	completeFlag(cmd, "from", cobra.NoFileCompletions)
	completeFlag(cmd, "profile", cobra.NoFileCompletions)
	o.dryRun.addFlagWithOptionalValue(cmd)
	return cmd
}

func (o *deployOptions) validate(cmd *cobra.Command, args []string) error {
	isDuration := func(arg string) bool { _, err := time.ParseDuration(arg); return err == nil }
	switch {
	case o.rollout.Watch > 0 && o.rollout.StartTimeout == 0 && slices.ContainsFunc(args, isDuration):
		return usage(cmd, "an argument in %q is a duration: write it as in --rollback-on-failure=5m", args)
	case len(args) > 1:
		return usage(cmd, "specify at most one name, got %q: name files with -f", args)
	case len(args) == 1 && (len(validation.IsDNS1123Label(args[0])) > 0):
		return usage(cmd, "invalid name %q: use at most 63 lower case letters, digits and '-'; to name a file, use -f", args[0])
	case !slices.Contains([]string{"", "json", "yaml"}, o.output) || o.output != "" && o.dryRun == dryRunNone:
		return usage(cmd, "invalid --output %q: use json or yaml, together with --dry-run", o.output)
	case o.pull && o.from != "":
		return usage(cmd, "--pull cannot be combined with --from, because a copy starts with the images of its backup: deploy it again with --pull")
	case len(args) == 1:
		o.Name = args[0]
	}
	for _, name := range []string{"pull", "build", "from", "skip-mount", "import", "replace-data", "rollback-on-failure", "unattended", "resume"} {
		if o.rollback && cmd.Flags().Changed(name) {
			return usage(cmd, "--rollback cannot be combined with --%s", name)
		}
	}
	return cmp.Or(o.checkTimeout(cmd), o.checkImports(cmd), o.checkReplacements(cmd), o.completeInstructions(cmd), o.completeRollout(cmd))
}

// deployRun is one run of `kubectl infra deploy`.
type deployRun struct {
	*deployOptions
	cmd     *cobra.Command
	factory *factory
	steps   *progress
	// deadline ends the run after --timeout.
	deadline *time.Timer
	// client and options are nil in a client dry run that cannot reach a server.
	client  *client.Client
	options *client.DataOptions

	// project is nil if the revision does not come from local files. deployed is nil if the Secret has no revision.
	project  *compose.Project
	stored   *projects.Project
	deployed *compose.Bundle
	// before is the Infra as the command has found it, or nil. An update can replace stored.Infra.
	before *client.Deployment
	// credentials are those in the Secret.
	credentials project.Credentials
	// transfers are those of the revision to deploy.
	transfers project.Transfers

	checkout *checkout.Checkout
	update   *projects.ProjectUpdate
	// log receives the guest's output. With --quiet, heldLog keeps it for a failure.
	log     *redact.Writer
	heldLog bytes.Buffer
	// backupToRestore is the backup from before the update that a rollback undoes, or "".
	backupToRestore string
	// disturbed is true if a service that the user has stopped prevents a verdict.
	disturbed bool
}

func (r *deployRun) run(ctx context.Context) error {
	if err := r.load(ctx); err != nil {
		return err
	}
	wanted, err := r.infra(ctx)
	if err != nil {
		return err
	}
	r.before, r.update = r.stored.Infra, r.newUpdate()
	defer r.update.Close()
	defer r.update.Rollout.Files.Close()
	if err := r.pack(ctx); err != nil {
		return r.explain(ctx, err)
	}
	r.log.Add(compose.Values(r.update.Secret))
	if p := r.project; p != nil {
		r.update.Sources = projects.Sources{Builds: p.Builds, Contexts: p.Contexts(), Pull: r.pull}
		for i := range p.Builds {
			r.log.Add(p.Builds[i].Secrets)
		}
	}
	if err := r.checkNewData(ctx, wanted); err != nil {
		return err
	}
	if err := r.checkPorts(wanted); err != nil {
		return err
	}
	if r.dryRun != dryRunNone {
		return r.preview(ctx, wanted)
	}
	return r.apply(ctx, wanted)
}

func (r *deployRun) warn(format string, args ...any) {
	r.steps.show("")
	fmt.Fprintf(r.Err, "Warning: "+format+"\n", args...)
}

// args returns the arguments that name the project in a suggested command.
func (r *deployRun) args() string { return r.Name + repeatFlags(r.cmd.Flags(), serverFlags...) }

// load reads the local files and the project's objects.
func (r *deployRun) load(ctx context.Context) (err error) {
	if r.rollback && r.Name != "" {
		return r.connect(ctx) // The local files may be broken or absent.
	}
	if r.rollout.Unattended || r.pull && r.Name != "" && r.SearchesParents() { // A parent directory can have any project.
		if err := r.connect(ctx); err != nil || r.stored.Infra != nil && r.deployed != nil {
			return err
		}
		return fmt.Errorf("the project %s has not been deployed, or its Secret is missing: check the name with kubectl infra list, or deploy it from its directory", r.Name)
	}
	o := r.Options
	if r.cmd.Flags().Changed("build") {
		o.Build = &r.build
	}
	o.Deployed = func(name string) (*compose.Bundle, error) {
		if len(validation.IsDNS1123Label(name)) > 0 {
			return nil, fmt.Errorf("the project's name %q cannot name a guest: specify another, as in kubectl infra deploy app", name)
		}
		r.Name = name
		err := r.connect(ctx)
		return r.deployed, err
	}
	loaded, err := compose.Load(ctx, o)
	switch {
	case r.rollback && r.stored != nil:
		return nil
	case r.rollback:
		return fmt.Errorf("specify the project's name, as in kubectl infra deploy NAME --rollback: %w", err)
	case err != nil:
		return err
	}
	r.project = loaded
	for _, warning := range r.project.Warnings {
		r.warn("%s", printable.Line(warning))
	}
	return nil
}

// connect reads the project's objects. A client dry run also works without them.
func (r *deployRun) connect(ctx context.Context) error {
	namespace, _, _ := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(r.factory.rules(), &r.factory.overrides).Namespace() // The client reports errors.
	namespace = cmp.Or(namespace, metav1.NamespaceDefault)
	defer r.factory.reportSlowServer()()
	c, err := r.factory.client()
	if err == nil {
		r.stored, err = projects.ReadProject(ctx, c, r.Name, namespace)
	}
	if r.dryRun == dryRunClient && !r.rollback && (client.IsOutage(err) || clientcmd.IsEmptyConfig(err)) {
		r.warn("no server can be reached, so the result describes a new project")
		r.stored = projects.NewProject(r.Name, namespace)
		return nil
	}
	if err != nil {
		return err
	}
	if r.stored.Secret != nil {
		r.deployed, r.credentials, _ = compose.FromSecret(r.stored.Secret.Data) // A damaged archive is replaced.
	}
	if r.options, err = r.factory.dataOptions(c, r.Streams, r.steps); err != nil {
		return err
	}
	r.client, r.options.Wait, r.options.StopFirst, r.options.DryRun = c, true, r.stopFirst, string(r.dryRun)
	r.options.Confirm = func(ctx context.Context, consequences string) error {
		if r.yes || !prompt.IsTerminal(r.In) {
			return nil
		}
		fmt.Fprintln(r.Err, consequences)
		return r.askToContinue(ctx, "the project keeps its guest and its data")
	}
	return nil
}
