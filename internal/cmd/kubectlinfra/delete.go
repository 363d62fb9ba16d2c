package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// deleteOptions contains the flags of `kubectl infra delete`.
type deleteOptions struct {
	Streams
	yes, wait, ignoreNotFound, skipBackup bool
	timeout                               time.Duration
	dryRun                                dryRunMode
}

// newDelete returns `kubectl infra delete`.
func newDelete(f *factory, s Streams) *cobra.Command {
	o := &deleteOptions{Streams: s}
	cmd := &cobra.Command{
		Use:        "delete (NAME | NAME/CONTRACT)...",
		SuggestFor: []string{"rm", "remove", "destroy"},
		Short:      "Delete guests",
		Long: "Delete guests. NAME deletes a deployment with all its guests. NAME/CONTRACT removes only that contract, and deletes " +
			"the deployment only if no other contract is left. If one of the names does not exist, nothing is deleted.\n\n" + diskHelp,
		Example: "  kubectl infra delete dev\n  kubectl infra delete dev web/front --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return usage(cmd, "specify the guests to delete, as `kubectl infra list` shows them")
			case o.timeout <= 0:
				return usage(cmd, "--timeout must be positive, got %s", o.timeout)
			}
			refs, err := f.references(args)
			if err != nil {
				return err
			}
			c, err := f.client()
			if err != nil {
				return err
			}
			stop := f.reportSlowServer()
			plan, err := provision.PlanDeletions(cmd.Context(), c.FailFast(), refs, o.ignoreNotFound, s.Err)
			stop()
			if err != nil {
				return err
			}
			return o.run(cmd.Context(), f, c, plan)
		},
		ValidArgsFunction: f.completeNames(0, client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "Do not ask before deleting.")
	cmd.Flags().BoolVar(&o.ignoreNotFound, "ignore-not-found", false, "Skip the names that do not exist. You must then name an EphemeralInfra as einf/NAME.")
	cmd.Flags().BoolVar(&o.skipBackup, "skip-backup", false, skipBackupHelp)
	cmd.Flags().BoolVar(&o.wait, "wait", true, "Wait until the guests have ended, so that you can use their names again.")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 2*time.Minute, "How long to wait until the guests have ended.")
	o.dryRun.addFlagWithOptionalValue(cmd)
	return cmd
}

func (o *deleteOptions) run(ctx context.Context, f *factory, c *client.Client, plan []*provision.Deletion) error {
	for _, x := range plan {
		f.warnOfUnsavedMounts(ctx, c, x.Deployment, x.Contracts)
	}
	if err := o.confirm(ctx, plan); err != nil {
		return err
	}
	data, err := f.dataOptions(c, o.Streams, o.newProgress(false))
	if err != nil {
		return err
	}
	for _, x := range plan {
		if o.dryRun != dryRunClient {
			if err := o.deleteOne(ctx, f, c, x); err != nil {
				return err
			}
		}
		if x.Whole() {
			fmt.Fprintf(o.Out, "%s deleted%s\n", x.Deployment.Target, o.dryRun.suffix())
			o.reportKeptSecret(x.Deployment)
			printRemainingTimer(o.Err, x.Deployment)
			continue
		}
		for _, name := range x.Contracts {
			fmt.Fprintf(o.Out, "%s contract/%s deleted%s\n", x.Deployment.Target, name, o.dryRun.suffix())
		}
	}
	if !o.wait || o.dryRun != dryRunNone {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	for _, x := range plan {
		switch obstacle, err := provision.AwaitDeletion(limited, c, x, data); {
		case err == nil:
		case ctx.Err() != nil:
			return &exit{code: interrupted}
		case limited.Err() != nil && obstacle != "":
			return fmt.Errorf("the deletion of %s has not finished after %s, and continues: %s", x.Deployment.Describe(), o.timeout, obstacle)
		case limited.Err() != nil:
			return fmt.Errorf("the deletion of %s has not finished after %s, and continues; to see what it waits for, run kubectl infra tree %s",
				x.Deployment.Describe(), o.timeout, x.Deployment.Arg())
		default:
			return err
		}
	}
	return nil
}

func (o *deleteOptions) reportKeptSecret(d *client.Deployment) {
	if d.IsProject() && len(d.Spec.Secrets) > 0 {
		ref := d.Spec.Secrets[0].SecretRef
		fmt.Fprintf(o.Err, "The project's Secret is kept, so that you can undelete it. To delete it too, run: kubectl delete secret %s -n %s\n", ref.Name, ref.Namespace)
	}
}

func (o *deleteOptions) deleteOne(ctx context.Context, f *factory, c *client.Client, x *provision.Deletion) error {
	skipper, err := f.backupSkipper(c, o.skipBackup && o.dryRun == dryRunNone)
	if err == nil {
		err = skipper.skip(ctx, x.Deployment, x.Contracts)
	}
	if err != nil {
		return err
	}
	if err := provision.Delete(ctx, c, x, o.dryRun == dryRunServer); err != nil {
		return skipper.undo(err)
	}
	return nil
}

// confirm describes the plan and asks for confirmation, if the input is a terminal.
func (o *deleteOptions) confirm(ctx context.Context, plan []*provision.Deletion) error {
	if o.yes || o.dryRun != dryRunNone || len(plan) == 0 || !prompt.IsTerminal(o.In) {
		return nil
	}
	for _, x := range plan {
		d := x.Deployment
		if x.Whole() {
			fmt.Fprintf(o.Err, "This deletes %s.\n", d.Describe())
		}
		for _, name := range x.Contracts {
			if i := slices.IndexFunc(d.Status.Guests, func(g v1alpha1.ContractGuest) bool { return g.Contract == name }); i >= 0 && client.EndedError(d, name) == nil {
				fmt.Fprintf(o.Err, "This ends the guest of contract %q of %s. %s\n", name, d.Describe(), client.Fate(d, name, o.skipBackup))
			} else if !x.Whole() {
				fmt.Fprintf(o.Err, "This removes contract %q from %s.\n", name, d.Describe())
			}
		}
	}
	return o.askToContinue(ctx, "nothing was deleted")
}
