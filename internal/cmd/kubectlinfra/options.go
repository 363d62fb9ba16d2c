package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/util/flagsections"
)

// newOptions returns `kubectl infra options`.
func newOptions() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "options",
		Short:             "List the flags that every command accepts",
		Args:              cobra.NoArgs,
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	flagsections.Use(cmd, []flagsections.Section{
		{Name: "Plugin", Patterns: []string{"ephemeral", "contracts-kubeconfig", "plc-url"}},
		{Name: "Standard kubectl", Patterns: []string{"*"}},
	})
	return cmd
}
