package kubectlinfra

import (
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newTakeover returns `kubectl infra takeover`.
func newTakeover(f *factory, s Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "takeover [ATPROTOREPO]",
		Short: "Make this installation the executor of an account",
		Long: "Make this installation the one that requests guests for an account's records. Without an argument, use the default AtprotoRepo.\n\n" +
			"Existing guests keep running. This installation sends their heartbeats and lists them as orphans until you adopt them.",
		Example: "  kubectl infra takeover",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := f.client()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				repo, err := c.DefaultRepo(cmd.Context())
				if err != nil {
					return fmt.Errorf("%w, or name one", err)
				}
				args = []string{repo.Name}
			}
			if err := c.Recovery().TakeOver(cmd.Context(), args[0]); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "atprotorepo.%s/%s is the executor\n", v1alpha1.GroupName, args[0])
			return err
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
}
