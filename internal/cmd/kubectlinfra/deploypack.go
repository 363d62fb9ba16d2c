package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client/checkout"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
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
	r.checkout = &checkout.Checkout{
		Instructions: r.instructions, Project: r.project, Deployed: r.deployed, Exists: r.stored.Infra != nil, IsCopy: r.from != "", Files: &r.update.Rollout.Files,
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
	r.update.ReviewSecrets = func(ctx context.Context) error { return r.checkout.ReviewSecrets(ctx, bundle) }
	if r.stored.Infra == nil {
		if err := r.update.ReviewSecrets(ctx); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if !r.pull {
		return r.applyPullPolicies(bundle, credentials)
	}
	if r.project == nil && bundle.Builds() {
		r.warn("the built images keep their base images, because a build requires the project's directory")
	}
	if r.project == nil || r.stored.Has(r.update.Secret) && !r.update.Rollout.Files.HasInstructions() {
		r.update.Rollout.Kind = project.Pull
	}
	if bundle, err = bundle.WithPull(project.NewPullToken()); err != nil {
		return err
	}
	r.update.Secret = bundle.Secret(credentials)
	return nil
}

func (r *deployRun) applyPullPolicies(packed *compose.Bundle, credentials project.Credentials) error {
	pulling, err := r.checkout.ApplyPullPolicies(packed)
	if pulling != nil && err == nil {
		r.update.Rollout.WithoutPull, r.update.Secret = project.SecretOf(r.update.Secret).ID(), pulling.Secret(credentials)
	}
	return err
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
	return r.checkout.Pack(ctx, r.planFiles)
}

func nameList(names []string) string { return planLine(strings.Join(names, ", ")) }

func (r *deployRun) readCredentials(ctx context.Context) (none project.Credentials, _ error) {
	switch {
	case r.registryAuth == "":
		return none, nil
	case r.project == nil:
		return none, errors.New("it cannot be combined with --rollback")
	}
	config, err := textfile.Read(r.registryAuth)
	if err != nil {
		return none, err
	}
	return r.project.Credentials(ctx, config)
}
