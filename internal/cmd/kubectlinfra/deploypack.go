package kubectlinfra

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"

	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// pack determines the data of the Secret.
func (r *deployRun) pack(ctx context.Context) error {
	for _, name := range []string{"registry-auth", "build", "skip-mount", "import", "replace-data", "profile", "env-file"} {
		if r.project == nil && !r.rollback && r.cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s requires the project's files, so run the command in its directory, or specify -f FILE", name)
		}
	}
	credentials := r.credentials
	if r.cmd.Flags().Changed("registry-auth") {
		var err error
		if credentials, err = r.readCredentials(ctx); err != nil {
			return fmt.Errorf("--registry-auth %q: %w", r.registryAuth, err)
		}
	}
	bundle, err := r.bundle(ctx)
	if err != nil {
		return err
	}
	r.update.Secret, r.transfers = bundle.Secret(credentials), bundle.Transfers
	r.needsDeploy = len(bundle.Transfers.Targets) > 0 || r.project != nil && len(r.project.Builds) > 0
	if names := bundle.WithACL; len(names) > 0 && !r.stored.Has(r.update.Secret) {
		r.warn("the guest does not get the ACLs of these paths, so a service that depends on them needs to own the files: %s", project.Examples(names, len(names)))
	}
	r.update.ConfirmDeletions = func(ctx context.Context) error {
		if r.deployed == nil {
			return nil
		}
		return r.confirmDeletions(ctx, bundle.Deletions(r.deployed))
	}
	if r.stored.Infra == nil { // The new guest restores the files of the deleted project, and shows no plan.
		if err := r.update.ConfirmDeletions(ctx); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if !r.pull {
		return nil
	}
	if r.project == nil && bundle.Builds() {
		r.warn("the built images keep their base images, because a build requires the project's directory")
	}
	if r.project == nil || r.stored.Has(r.update.Secret) && !r.update.Files.HasInstructions() {
		r.update.Rollout.Kind = project.Pull
	}
	if bundle, err = bundle.WithPull(rand.Text()); err != nil {
		return err
	}
	r.update.Secret = bundle.Secret(credentials)
	return nil
}

// bundle returns the revision to deploy, with the pins of the deployed one.
func (r *deployRun) bundle(ctx context.Context) (*compose.Bundle, error) {
	if r.rollback {
		archive, backup, err := r.update.Previous(ctx)
		if err != nil {
			return nil, err
		}
		r.backupToRestore = backup
		return compose.Open(archive)
	}
	if r.project == nil {
		return r.deployed, nil
	}
	var settings compose.Settings
	if r.deployed != nil {
		if err := r.checkRelated(ctx, r.deployed); err != nil {
			return nil, err
		}
		if err := r.checkVariables(r.deployed); err != nil {
			return nil, err
		}
		settings = r.deployed.Settings
	}
	if r.stored.Infra == nil { // The Secret has outlasted a deleted project.
		settings.Transfers.Targets = nil
	}
	if r.cmd.Flags().Changed("skip-mount") {
		if err := r.project.Skip(&settings, r.skipped); err != nil {
			return nil, fmt.Errorf("--skip-mount %w", err)
		}
	}
	return r.bundleWithFiles(ctx, settings)
}

// checkRelated keeps a project from replacing another one by mistake. Many are in a directory with a name such as docker.
func (r *deployRun) checkRelated(ctx context.Context, old *compose.Bundle) error {
	resembles, difference := r.project.Resembles(old), "other services ("+nameList(old.Services)+")"
	if programs := r.project.OtherPrograms(old); resembles && len(programs) == 0 {
		return nil
	} else if resembles {
		difference = "other images (" + nameList(programs) + ")"
	}
	switch {
	case r.pull:
		return fmt.Errorf("the project %s has %s, so these files may be those of another project: to update only its images, run kubectl infra deploy %[1]s --unattended; "+
			"to replace it, deploy without --pull", r.Name, difference)
	case !resembles && r.cmd.Flags().NArg() == 0:
		return fmt.Errorf("the project %s has %s: choose a new name with kubectl infra deploy NAME, or replace them with kubectl infra deploy %[1]s", r.Name, difference)
	}
	r.warn("the project %s has %s, and these files replace it; to run both, choose a new name with kubectl infra deploy NAME", r.Name, difference)
	if r.yes || r.dryRun != dryRunNone {
		return nil
	}
	return r.askToContinue(ctx, "the project keeps running as it is")
}

func nameList(names []string) string { return planLine(strings.Join(names, ", ")) }

// checkVariables refuses a project that has lost all of its variables, as a fresh clone has.
func (r *deployRun) checkVariables(old *compose.Bundle) error {
	switch lost, all := r.project.LostVariables(old); {
	case all && len(r.EnvFiles) == 0:
		return fmt.Errorf("the deployed project has values for %s, which are not set now: restore .env, or to do without them, pass an empty file to --env-file",
			nameList(lost))
	case len(lost) > 0:
		r.losesVariables = true
		r.warn("the deployed project has values for %s, which now have none, so their defaults apply", nameList(lost))
	}
	return nil
}

func (r *deployRun) readCredentials(ctx context.Context) (none project.Credentials, _ error) {
	switch {
	case r.registryAuth == "":
		return none, nil
	case r.project == nil:
		return none, errors.New("it cannot be combined with --rollback")
	}
	config, err := os.ReadFile(r.registryAuth)
	if err != nil {
		return none, err
	}
	return r.project.Credentials(ctx, config)
}
