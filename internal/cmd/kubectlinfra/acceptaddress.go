package kubectlinfra

import (
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
)

// newAcceptAddress returns `kubectl infra accept-address`.
func newAcceptAddress(f *factory, s Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "accept-address (NAME | TYPE/NAME) [CONTRACT]",
		Short: "Use the new address that a guest's host has published",
		Long: "Use the new address that a guest's host has published, for example after the host has changed its relay. " +
			"`kubectl infra status` shows that address. The requester first checks that the address is allowed, " +
			"and logs in there with the guest's known host key, so the guest must be running. If that fails, the old address remains.",
		Example:           "  kubectl infra accept-address web",
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras, client.ComputeContracts),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) > 2 {
				return usage(cmd, "specify one guest, as `kubectl infra list` shows it")
			}
			contracts, g, err := f.guest(cmd.Context(), args)
			if err != nil {
				return err
			}
			endpoint, changed, err := guestaccess.AcceptAddress(cmd.Context(), contracts, g)
			if err != nil {
				return err
			}
			if !changed {
				endpoint += " (no change)"
			}
			_, err = fmt.Fprintf(s.Out, "%s uses the address %s\n", g, endpoint)
			return err
		},
	}
}
