package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
)

// newSFTP returns `kubectl infra sftp`.
func newSFTP(f *factory, s Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "sftp (NAME | TYPE/NAME) [CONTRACT]",
		Short:   "Transfer files interactively to and from a contract's guest",
		Example: "  kubectl infra sftp web front",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withLogin(cmd.Context(), args, func(l *sshLogin) error {
				return s.raw().run(cmd.Context(), "sftp", append(l.options(), "--", bracketed(l.Address)))
			})
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras, client.ComputeContracts),
	}
}
