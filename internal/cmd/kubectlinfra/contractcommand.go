package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// verb is a command that changes a few fields of the named contracts.
type verb struct {
	name, done, short string
	fields            provision.ContractEdit
}

// contractCommand is one run of a verb.
type contractCommand struct {
	verb
	Streams
	all, yes, skipBackup bool
	output, fieldManager string
	dryRun               dryRunMode
	// check refuses a change that would have no effect. It is nil if the verb refuses none.
	check func(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error
	// await waits for the change to take effect. It is nil if the verb does not wait.
	await func(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error
}

func (m *contractCommand) command(f *factory) *cobra.Command {
	v := m.verb
	cmd := &cobra.Command{
		Use:   v.name + " (NAME | TYPE/NAME) [CONTRACT... | --all]",
		Short: v.short,
		Long: v.short + ".\n\n" +
			"You can omit the contract if the deployment has only one. Only the state of the named contracts changes. If another client changes the deployment at the same time, the " +
			"command reads it again and retries.",
		Example: fmt.Sprintf("  kubectl infra %[1]s dev\n  kubectl infra %[1]s web front back\n  kubectl infra %[1]s batch --all", v.name),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return usage(cmd, "required deployment not specified")
			case !slices.Contains([]string{"", "name", "json", "yaml"}, m.output):
				return usage(cmd, "unable to match a printer suitable for the output format %q, allowed formats are: json,name,yaml", m.output)
			}
			c, r, err := f.open(args[0])
			if err != nil {
				return err
			}
			contracts, err := r.Contracts(args[1:]...)
			if err != nil {
				return err
			}
			if m.all && len(contracts) > 0 {
				return usage(cmd, "contracts cannot be named when --all is set")
			}
			stop := f.reportSlowServer()
			d, err := c.FindDeclared(cmd.Context(), r)
			stop()
			if err != nil {
				return err
			}
			if len(contracts) == 0 {
				if contracts = d.ContractNames(); len(contracts) > 1 && !m.all {
					return usage(cmd, "required contract not specified: use --all, or some of %s", strings.Join(contracts, ", "))
				}
			}
			if m.check != nil {
				if err := m.check(cmd.Context(), c, d, contracts); err != nil {
					return err
				}
			}
			if m.endsGuests() {
				f.warnOfUnsavedMounts(cmd.Context(), c, d, contracts)
			}
			return m.run(cmd.Context(), f, c, d.Target, contracts)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	if m.endsGuests() {
		cmd.Long += "\n\n" + diskHelp
		cmd.Flags().BoolVarP(&m.yes, "yes", "y", false, "Do not ask before ending a guest.")
		cmd.Flags().BoolVar(&m.skipBackup, "skip-backup", false, skipBackupHelp)
	}
	cmd.Flags().BoolVar(&m.all, "all", false, "Select all contracts that the deployment declares.")
	cmd.Flags().StringVarP(&m.output, "output", "o", "", "Output format. One of: (json, name, yaml).")
	m.dryRun.addFlag(cmd)
	cmd.Flags().StringVar(&m.fieldManager, "field-manager", "kubectl-infra", "Name of the manager used to track field ownership.")
	completeFlag(cmd, "output", oneOf("json", "name", "yaml"))
	return cmd
}

func (m *contractCommand) run(ctx context.Context, f *factory, c *client.Client, t client.Target, contracts []string) error {
	confirmed := sets.New[string]()
	skipper, err := f.backupSkipper(c, m.skipBackup && m.dryRun == dryRunNone)
	if err != nil {
		return err
	}
	if !m.endsGuests() {
		skipper.mark = provision.SkipStopBackups
	}
	result, err := provision.ChangeContracts(ctx, c, t, &provision.ContractChange{
		Edit: m.fields, Contracts: contracts, All: m.all, DryRun: string(m.dryRun), FieldManager: m.fieldManager,
		Confirm: func(ctx context.Context, d *client.Deployment, changed []string) error {
			if err := m.confirm(ctx, d, changed, confirmed); err != nil {
				return err
			}
			return skipper.skip(ctx, d, changed)
		},
	})
	if err != nil {
		return skipper.undo(err)
	}
	err = skipper.skip(ctx, result.Deployment, result.Selected) // An earlier command may have started the release.
	if err == nil && m.await != nil && m.dryRun == dryRunNone {
		err = m.await(ctx, c, result.Deployment, result.Selected)
	}
	if err != nil {
		return err
	}
	m.warn(result.Deployment)
	return m.printResult(result.Deployment, result.Selected, result.Changed)
}

// printResult prints the result in the format of `kubectl patch`.
func (m *contractCommand) printResult(d *client.Deployment, contracts, changed []string) error {
	switch m.output {
	case "name":
		_, err := fmt.Fprintln(m.Out, d)
		return err
	case "json", "yaml":
		return m.encode(manifest(d), m.output)
	}
	suffix := m.dryRun.suffix()
	for _, name := range contracts {
		done, note := m.done, suffix
		if m.name == "restart" && !d.HasGuest(name) {
			done = "has no guest to restart"
		}
		if !slices.Contains(changed, name) {
			note = " (no change)" + suffix
		}
		if _, err := fmt.Fprintf(m.Out, "%s contract/%s %s%s\n", d, name, done, note); err != nil {
			return err
		}
	}
	return nil
}

// warn prints a warning if the state of the deployment keeps the change from having an effect now.
func (m *contractCommand) warn(d *client.Deployment) {
	switch {
	case view.HasEnded(d) && m.name != "release":
		fmt.Fprintf(m.Err, "Warning: %s has ended, so this change has no effect; to run it again, %s\n", d.Describe(), client.RerunAdvice)
	case m.name == "request" && meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionOnHold):
		fmt.Fprintf(m.Err, "Warning: no guest is requested while %s is on hold: %s\n", d.Describe(), d.ConditionMessage(v1alpha1.ConditionOnHold))
	}
}
