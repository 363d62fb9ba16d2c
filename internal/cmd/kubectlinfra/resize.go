package kubectlinfra

import (
	"context"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newResize returns `kubectl infra resize`.
func newResize(f *factory, s Streams) *cobra.Command {
	m, size, limit := &dataCommand{Streams: s}, &sizeFlags{}, &backupLimitFlag{}
	cmd := &cobra.Command{
		Use:        "resize (NAME | TYPE/NAME) [CONTRACT] [--cpu CORES] [--memory SIZE] [--storage SIZE] [--max-backup-size SIZE]",
		SuggestFor: []string{"scale"},
		Short:      "Replace a guest with a larger or smaller one",
		Long: "Replace a guest with a larger or smaller one. The command first says what the guest loses, and requires replace: OnChange. " +
			"Only the directories in data.paths are moved. To cancel a resize, use kubectl infra move --abort.\n\n" +
			"If you change only --max-backup-size, the guest keeps running.",
		Example: "  kubectl infra resize db --memory 4Gi\n  kubectl infra resize shop/db --cpu 2 --stop-first\n  kubectl infra resize db --max-backup-size 200Gi",
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if size.resources(cmd) == (v1alpha1.ComputeResources{}) && limit.size == nil {
				return usage(cmd, "specify the new size with --cpu, --memory, --storage or --max-backup-size")
			}
			return nil
		},
	}
	size.addSizeFlags(cmd.Flags(), "By default, the contract keeps its value.")
	limit.add(cmd.Flags())
	m.addMoveFlags(cmd)
	return m.complete(cmd, f, func(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) error {
		result, err := guestdata.Resize(ctx, c, g, guestdata.Size{ComputeResources: size.resources(cmd), MaxBackupSize: limit.size}, o)
		if err != nil {
			return err
		}
		return m.printResult(result, g.Contract, "resized", "resize requested")
	})
}
