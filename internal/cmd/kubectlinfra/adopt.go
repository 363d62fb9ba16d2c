package kubectlinfra

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/adoption"
)

// newAdopt returns `kubectl infra adopt`.
func newAdopt(f *factory, s Streams) *cobra.Command {
	var o adoption.AdoptOptions
	cmd := &cobra.Command{
		Use:   "adopt (NAME | TYPE/NAME) [CONTRACT]",
		Short: "Bind an orphaned guest to a contract",
		Long: "Bind an orphaned guest to a contract, with its disk and login, and set the contract's state to Requested.\n\n" +
			"The guest receives no user data and no Secrets, and it counts as current even if the contract has changed.",
		Example: "  kubectl infra adopt web front\n  kubectl infra adopt web front --award AWARD",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, g, err := f.contract(cmd.Context(), args)
			if err != nil {
				return err
			}
			contracts, err := f.contracts(c)
			if err != nil {
				return err
			}
			if err := adoption.Adopt(cmd.Context(), c, contracts, g.Deployment.Target, g.Contract, o); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "%s contract/%s adopted and requested\n", g.Deployment.Target, g.Contract)
			return err
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().StringVar(&o.Award, "award", "", "The orphan's award, as 'kubectl infra orphans' lists it. Defaults to the orphan that was requested for this contract.")
	cmd.Flags().BoolVar(&o.Force, "force", false, "Adopt an orphan that was requested for a different contract. This cannot be undone.")
	cmd.Flags().DurationVar(&o.Timeout, "timeout", time.Minute, "How long to wait until you can log in to the guest. Zero means not to wait.")
	return cmd
}
