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
	// fields returns the fields to patch in a contract, or nil if it needs no change.
	fields func(d *deployment, c *v1alpha1.Contract) map[string]string
}

func setState(state v1alpha1.ContractState) func(*deployment, *v1alpha1.Contract) map[string]string {
	return func(_ *deployment, c *v1alpha1.Contract) map[string]string {
		if c.State == state {
			return nil
		}
		return map[string]string{"state": string(state)}
	}
}

var verbs = []verb{
	{"request", "requested", "Request contracts, which starts the search for a bidder", setState(v1alpha1.ContractRequested)},
	{"stage", "staged", "Stage contracts, which releases their guests and lets you request them again", setState(v1alpha1.ContractStaged)},
	{"release", "released", "Release contracts and their guests", setState(v1alpha1.ContractReleased)},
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
	var d *deployment
	var changed []string
	confirmed := sets.New[string]()
	err := retry.RetryOnConflict(conflicts, func() (err error) {
		if d, err = c.deployment(ctx, t); err != nil {
			return err
		}
		if m.all {
			contracts = d.declared()
		}
		if changed, err = m.toChange(d, contracts); err != nil || len(changed) == 0 {
			return err
		}
		if m.dryRun == "client" {
			for i := range d.spec.Contracts {
				if c := &d.spec.Contracts[i]; slices.Contains(changed, c.Name) {
					patch, _ := json.Marshal(m.fields(d, c)) // strings always encode
					err = errors.Join(err, json.Unmarshal(patch, c))
				}
			}
			return err
		}
		if err := m.confirm(ctx, d, changed, confirmed); err != nil {
			return err
		}
		return m.send(ctx, c, d, changed)
	})
	if err == nil && m.await != nil && m.dryRun == "none" {
		err = m.await(ctx, c, d, contracts)
	}
	if err != nil {
		return err
	}
	return m.printResult(d, contracts, changed)
}

// toChange returns the named contracts that require a change. It fails if a name is unknown.
func (m *contractCommand) toChange(d *deployment, contracts []string) ([]string, error) {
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
		case m.fields(d, &d.spec.Contracts[at]) != nil && !slices.Contains(changed, name):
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
func (m *contractCommand) send(ctx context.Context, c *client, d *deployment, changed []string) error {
	var order, states []map[string]string
	for i := range d.spec.Contracts {
		contract := &d.spec.Contracts[i]
		order = append(order, map[string]string{"name": contract.Name})
		if slices.Contains(changed, contract.Name) {
			fields := m.fields(d, contract)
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
	o := metav1.PatchOptions{FieldManager: m.fieldManager}
	if m.dryRun == "server" {
		o.DryRun = []string{metav1.DryRunAll}
	}
	obj, err := c.patch(ctx, d.target, patch, o)
	if err != nil {
		return err
	}
	*d = *asDeployment(obj)
	return nil
}
