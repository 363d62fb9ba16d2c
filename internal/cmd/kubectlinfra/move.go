package kubectlinfra

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// verb is a command that changes a few fields of the named contracts.
type verb struct {
	name, done, short string
	fields            client.ContractEdit
}

// newRequest returns `kubectl infra request`.
func newRequest(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"request", "requested", "Request contracts, which starts the search for a bidder", client.SetState(v1alpha1.ContractRequested)})
}

// newStage returns `kubectl infra stage`.
func newStage(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"stage", "staged", "Stage contracts, which releases their guests and lets you request them again", client.SetState(v1alpha1.ContractStaged)})
}

// newRelease returns `kubectl infra release`.
func newRelease(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"release", "released", "Release contracts and their guests", client.SetState(v1alpha1.ContractReleased)})
}

// contractCommand is one run of a verb.
type contractCommand struct {
	verb
	Streams
	all, yes                     bool
	output, dryRun, fieldManager string
	// await waits for the change to take effect. It is nil if the verb does not wait.
	await func(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error
}

func newContractCommand(f *factory, s Streams, v verb) *cobra.Command {
	return (&contractCommand{verb: v, Streams: s}).command(f)
}

func (m *contractCommand) command(f *factory) *cobra.Command {
	v := m.verb
	cmd := &cobra.Command{
		Use:   v.name + " (NAME | TYPE/NAME) (CONTRACT... | --all)",
		Short: v.short,
		Long: v.short + ".\n\n" +
			"Only the state of the named contracts changes. If another client changes the deployment at the same time, the " +
			"command reads it again and retries.",
		Example: fmt.Sprintf("  kubectl infra %[1]s web front back\n  kubectl infra %[1]s einf/batch --all", v.name),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return usage(cmd, "required deployment not specified")
			case m.all && len(args) > 1:
				return usage(cmd, "contracts cannot be named when --all is set")
			case !m.all && len(args) == 1:
				return usage(cmd, "required contract not specified")
			case !slices.Contains([]string{"", "name", "json", "yaml"}, m.output):
				return usage(cmd, "unable to match a printer suitable for the output format %q, allowed formats are: json,name,yaml", m.output)
			case !slices.Contains([]string{"none", "client", "server"}, m.dryRun):
				return usage(cmd, `Invalid dry-run value (%v). Must be "none", "server", or "client".`, m.dryRun)
			}
			c, t, err := f.open(args[0])
			if err != nil {
				return err
			}
			return m.run(cmd.Context(), c, t, args[1:])
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	if m.endsGuests() {
		cmd.Long += "\n\n" + diskHelp
		cmd.Flags().BoolVarP(&m.yes, "yes", "y", false, "Do not ask before ending a guest.")
	}
	cmd.Flags().BoolVar(&m.all, "all", false, "Select all contracts that the deployment declares.")
	cmd.Flags().StringVarP(&m.output, "output", "o", "", "Output format. One of: (json, name, yaml).")
	cmd.Flags().StringVar(&m.dryRun, "dry-run", "none", `Must be "none", "server", or "client".`)
	cmd.Flags().StringVar(&m.fieldManager, "field-manager", "kubectl-infra", "Name of the manager used to track field ownership.")
	completeFlag(cmd, "output", oneOf("json", "name", "yaml"))
	completeFlag(cmd, "dry-run", oneOf("none", "server", "client"))
	return cmd
}

func (m *contractCommand) run(ctx context.Context, c *client.Client, t client.Target, contracts []string) error {
	confirmed := sets.New[string]()
	result, err := c.ChangeContracts(ctx, t, &client.ContractChange{
		Edit: m.fields, Contracts: contracts, All: m.all, DryRun: m.dryRun, FieldManager: m.fieldManager,
		Confirm: func(ctx context.Context, d *client.Deployment, changed []string) error {
			return m.confirm(ctx, d, changed, confirmed)
		},
	})
	if err == nil && m.await != nil && m.dryRun == "none" {
		err = m.await(ctx, c, result.Deployment, result.Selected)
	}
	if err != nil {
		return err
	}
	return m.printResult(result.Deployment, result.Selected, result.Changed)
}
