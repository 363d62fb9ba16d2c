package kubectlinfra

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// verb is a command that changes a few fields of the named contracts.
type verb struct {
	name, done, short string
	fields            contractEdit
}

// contractEdit returns the fields to patch in a contract, or nil if the contract requires no change.
type contractEdit func(d *deployment, c *v1alpha1.Contract) map[string]string

// setState returns the edit that sets the state of a contract.
func setState(state v1alpha1.ContractState) contractEdit {
	return func(_ *deployment, c *v1alpha1.Contract) map[string]string {
		if c.State == state {
			return nil
		}
		return map[string]string{"state": string(state)}
	}
}

// newRequest returns `kubectl infra request`.
func newRequest(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"request", "requested", "Request contracts, which starts the search for a bidder", setState(v1alpha1.ContractRequested)})
}

// newStage returns `kubectl infra stage`.
func newStage(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"stage", "staged", "Stage contracts, which releases their guests and lets you request them again", setState(v1alpha1.ContractStaged)})
}

// newRelease returns `kubectl infra release`.
func newRelease(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"release", "released", "Release contracts and their guests", setState(v1alpha1.ContractReleased)})
}

// contractCommand is one run of a verb.
type contractCommand struct {
	verb
	Streams
	all, yes                     bool
	output, dryRun, fieldManager string
	// await waits for the change to take effect. It is nil if the verb does not wait.
	await func(ctx context.Context, c *client, d *deployment, contracts []string) error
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
		ValidArgsFunction: f.completeContracts(infras, ephemeralInfras),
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

// conflicts retries a conflicting patch for a few seconds, because a controller may be updating the
// status at the same time.
var conflicts = wait.Backoff{Steps: 9, Duration: 10 * time.Millisecond, Factor: 2, Jitter: 0.2}

func (m *contractCommand) run(ctx context.Context, c *client, t target, contracts []string) error {
	confirmed := sets.New[string]()
	result, err := c.changeContracts(ctx, t, &contractChange{
		edit: m.fields, contracts: contracts, all: m.all, dryRun: m.dryRun, fieldManager: m.fieldManager,
		confirm: func(ctx context.Context, d *deployment, changed []string) error {
			return m.confirm(ctx, d, changed, confirmed)
		},
	})
	if err == nil && m.await != nil && m.dryRun == "none" {
		err = m.await(ctx, c, result.deployment, result.selected)
	}
	if err != nil {
		return err
	}
	return m.printResult(result.deployment, result.selected, result.changed)
}

// contractChange describes an edit of some contracts of a deployment.
type contractChange struct {
	edit contractEdit
	// contracts names the contracts to edit.
	contracts []string
	// all selects every contract of the deployment instead.
	all bool
	// dryRun is "client" or "server" for a dry run, as in kubectl. Any other value saves the change.
	dryRun       string
	fieldManager string
	// confirm is called before each attempt to patch the deployment. An error cancels the change.
	confirm func(ctx context.Context, d *deployment, changed []string) error
}

// changeResult is the outcome of a contractChange.
type changeResult struct {
	// deployment includes the change, even after a dry run.
	deployment *deployment
	// selected names the selected contracts, and changed names those that required a change.
	selected, changed []string
}

// changeContracts edits contracts of a deployment. If another client changes the deployment at the
// same time, it reads the deployment again and retries.
func (c *client) changeContracts(ctx context.Context, t target, change *contractChange) (*changeResult, error) {
	var d *deployment
	var changed []string
	contracts := change.contracts
	err := retry.RetryOnConflict(conflicts, func() (err error) {
		if d, err = c.deployment(ctx, t); err != nil {
			return err
		}
		if change.all {
			contracts = d.declared()
		}
		if changed, err = change.toChange(d, contracts); err != nil || len(changed) == 0 {
			return err
		}
		if change.dryRun == "client" {
			for i := range d.spec.Contracts {
				if c := &d.spec.Contracts[i]; slices.Contains(changed, c.Name) {
					patch, _ := json.Marshal(change.edit(d, c)) // A map of strings always encodes.
					err = errors.Join(err, json.Unmarshal(patch, c))
				}
			}
			return err
		}
		if err := change.confirm(ctx, d, changed); err != nil {
			return err
		}
		return change.send(ctx, c, d, changed)
	})
	if err != nil {
		return nil, err
	}
	return &changeResult{deployment: d, selected: contracts, changed: changed}, nil
}

// toChange returns the named contracts that require a change. It fails if a name is unknown.
func (change *contractChange) toChange(d *deployment, contracts []string) ([]string, error) {
	declared := d.declared()
	if len(declared) == 0 {
		return nil, fmt.Errorf("%s declares no contract", d.plain())
	}
	var unknown, changed []string
	for _, name := range contracts {
		at := slices.Index(declared, name)
		switch {
		case at < 0:
			unknown = append(unknown, fmt.Sprintf("%q", name))
		case change.edit(d, &d.spec.Contracts[at]) != nil && !slices.Contains(changed, name):
			changed = append(changed, name)
		}
	}
	if len(unknown) > 0 {
		return nil, noSuchContract(d, unknown...)
	}
	return changed, nil
}

func noSuchContract(d *deployment, quoted ...string) error {
	return fmt.Errorf("%s has no contract %s: its contracts are %s", d.plain(), strings.Join(quoted, ", "), strings.Join(d.declared(), ", "))
}

// send patches the changed contracts, and fails with a conflict if the deployment has changed since
// it was read. The patch merges contracts by name, so it preserves fields that this version does
// not know. It also preserves the order of the contracts, which is published in the record.
func (change *contractChange) send(ctx context.Context, c *client, d *deployment, changed []string) error {
	var order, states []map[string]string
	for i := range d.spec.Contracts {
		contract := &d.spec.Contracts[i]
		order = append(order, map[string]string{"name": contract.Name})
		if slices.Contains(changed, contract.Name) {
			fields := change.edit(d, contract)
			fields["name"] = contract.Name
			states = append(states, fields)
		}
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": d.meta.ResourceVersion},
		"spec":     map[string]any{"$setElementOrder/contracts": order, "contracts": states},
	})
	if err != nil {
		return fmt.Errorf("patch of %s: %w", d.plain(), err)
	}
	o := metav1.PatchOptions{FieldManager: change.fieldManager}
	if change.dryRun == "server" {
		o.DryRun = []string{metav1.DryRunAll}
	}
	obj, err := c.patch(ctx, d.target, patch, o)
	if err != nil {
		return err
	}
	*d = *asDeployment(obj)
	return nil
}
