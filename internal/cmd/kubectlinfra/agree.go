package kubectlinfra

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newAgree returns `kubectl infra agree`.
func newAgree(f *factory, s Streams) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "agree (NAME | TYPE/NAME) [CONTRACT]",
		Short: "Approve the recipients of a contract's Secret after they changed in the record",
		Long: "Approve the recipients of a contract's Secret after they changed in the record. Without --yes, the command only " +
			"shows the recipients. You need read access to the Secret.",
		Example: "  kubectl infra agree web front\n  kubectl infra agree web front --yes",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, g, err := f.contract(cmd.Context(), args)
			if err != nil {
				return err
			}
			return agree(cmd.Context(), c, g.Deployment, g.Contract, yes, s)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "Approve the recipients that are shown.")
	return cmd
}

func agree(ctx context.Context, c *client.Client, d *client.Deployment, contract string, yes bool, s Streams) error {
	var declared *v1alpha1.Contract
	for i := range d.Spec.Contracts {
		if d.Spec.Contracts[i].Name == contract {
			declared = &d.Spec.Contracts[i]
		}
	}
	if declared == nil {
		return client.NoSuchContract(d, fmt.Sprintf("%q", contract))
	}
	for i := range d.Spec.Secrets {
		e := &d.Spec.Secrets[i]
		if e.Contract != contract {
			continue
		}
		if err := showRecipient(s, e, declared); err != nil || !yes {
			return err
		}
		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]any{"resourceVersion": d.Meta.ResourceVersion}, // The patch fails if the deployment has changed since it was shown.
			"spec":     map[string]any{"secrets": []any{map[string]any{"contract": contract, "recipient": declared.Recipient()}}},
		})
		if err != nil {
			return err
		}
		if _, err := c.Patch(ctx, d.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"}); err != nil {
			return err
		}
		_, err = fmt.Fprintf(s.Out, "\n%s contract/%s agreed\n", d.Target, contract)
		return err
	}
	return fmt.Errorf("contract %s of %s has no Secret", contract, d.Describe())
}

// showRecipient prints the fields of a contract that determine who can read its Secret.
func showRecipient(s Streams, e *v1alpha1.ContractSecret, c *v1alpha1.Contract) error {
	or := func(values []string, otherwise string) string {
		if len(values) == 0 {
			return otherwise
		}
		return strings.Join(values, ", ")
	}
	quoted := func(values ...string) []string { // Empty values are omitted.
		var out []string
		for _, v := range values {
			if v != "" {
				out = append(out, quote(v))
			}
		}
		return out
	}
	return table(s.Out, [][]string{
		{"Secret:", e.SecretRef.Name},
		{"Hosted by:", or(c.BidderDIDs, "any bidder that the installation allows")},
		{"SSH keys:", or(quoted(c.SSHAuthorizedKeys...), "none in the contract")},
		{"Image:", or(quoted(c.Image), none)},
		{"User data:", or(quoted(c.UserData), none)},
	})
}
