package kubectlinfra

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
				repos, err := c.API.AtprotoRepos().List(cmd.Context(), metav1.ListOptions{})
				if err != nil {
					return err
				}
				i := slices.IndexFunc(repos.Items, func(r v1alpha1.AtprotoRepo) bool { return r.Spec.Default })
				if i < 0 {
					return usage(cmd, "there is no default AtprotoRepo: name one")
				}
				args = []string{repos.Items[i].Name}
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
