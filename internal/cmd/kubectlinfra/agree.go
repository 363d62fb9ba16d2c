package kubectlinfra

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newAgree is `kubectl infra agree`.
func newAgree(f *factory, s Streams) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "agree (NAME | TYPE/NAME) CONTRACT",
		Short: "Approve the recipients of a contract's Secret after they changed in the record",
		Long: "Approve the recipients of a contract's Secret after they changed in the record. Without --yes, the command only " +
			"shows the recipients. You need read access to the Secret.",
		Example: "  kubectl infra agree web front\n  kubectl infra agree web front --yes",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, t, err := f.open(args[0])
			if err != nil {
				return err
			}
			return agree(cmd.Context(), c, t, args[1], yes, s)
		},
		ValidArgsFunction: f.completeContracts(infras, ephemeralInfras),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "Approve the recipients that are shown.")
	return cmd
}

func agree(ctx context.Context, c *client, t target, contract string, yes bool, s Streams) error {
	d, err := c.deployment(ctx, t)
	if err != nil {
		return err
	}
	var is *v1alpha1.Contract
	for i := range d.spec.Contracts {
		if d.spec.Contracts[i].Name == contract {
			is = &d.spec.Contracts[i]
		}
	}
	if is == nil {
		return noSuchContract(d, fmt.Sprintf("%q", contract))
	}
	for i := range d.spec.Secrets {
		e := &d.spec.Secrets[i]
		if e.Contract != contract {
			continue
		}
		if err := showRecipient(s, e, is); err != nil || !yes {
			return err
		}
		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]any{"resourceVersion": d.meta.ResourceVersion}, // what was shown is agreed to, nothing later
			"spec":     map[string]any{"secrets": []any{map[string]any{"contract": contract, "recipient": is.Recipient()}}},
		})
		if err != nil {
			return err
		}
		if _, err := c.patch(ctx, d.target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"}); err != nil {
			return err
		}
		_, err = fmt.Fprintf(s.Out, "\n%s contract/%s agreed\n", d.target, contract)
		return err
	}
	return fmt.Errorf("contract %s of %s has no Secret", contract, d.plain())
}

// showRecipient tells who gets a Secret, and what is done with it there.
func showRecipient(s Streams, e *v1alpha1.ContractSecret, c *v1alpha1.Contract) error {
	or := func(values []string, otherwise string) string {
		if len(values) == 0 {
			return otherwise
		}
		return strings.Join(values, ", ")
	}
	said := func(values ...string) []string { // without what is empty
		var plainly []string
		for _, v := range values {
			if v != "" {
				plainly = append(plainly, plain(v))
			}
		}
		return plainly
	}
	return table(s.Out, [][]string{
		{"Secret:", e.SecretRef.Name},
		{"Hosted by:", or(c.BidderDIDs, "any bidder that the installation allows")},
		{"SSH keys:", or(said(c.SSHAuthorizedKeys...), "none in the contract")},
		{"Image:", or(said(c.Image), none)},
		{"User data:", or(said(c.UserData), none)},
	})
}
