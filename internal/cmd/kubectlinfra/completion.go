package kubectlinfra

import (
	"fmt"

	"github.com/spf13/cobra"
)

// completionScript is the program that kubectl runs to complete the plugin's arguments. kubectl
// finds it on the PATH.
const completionScript = `#!/bin/sh
exec kubectl infra __complete "$@"
`

// newCompletion returns `kubectl infra completion`.
func newCompletion(s Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "completion",
		Short: "Print the script that kubectl uses to complete this plugin's arguments",
		Long: "Print the script that kubectl uses to complete this plugin's arguments in any shell. Install it on the PATH as " +
			"kubectl_complete-infra. You must also set up kubectl's own completion.",
		Example:           "  kubectl infra completion > ~/bin/kubectl_complete-infra\n  chmod +x ~/bin/kubectl_complete-infra",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprint(s.Out, completionScript)
			return err
		},
	}
}
