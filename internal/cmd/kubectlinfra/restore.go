package kubectlinfra

import (
	"context"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
)

// newRestore returns `kubectl infra restore`.
func newRestore(f *factory, s Streams) *cobra.Command {
	m, from := &dataCommand{Streams: s}, ""
	cmd := &cobra.Command{
		Use:        "restore (NAME | TYPE/NAME) [CONTRACT] --from ID",
		SuggestFor: []string{"rollback"},
		Short:      "Replace a guest with one that has the data of a backup",
		Long: "Replace a guest with a new guest that has the data of a backup. The command sets data.from in the contract, and requires " +
			"replace: OnChange. The old guest first attempts a final backup, so that you can undo the restore. Files outside data.paths are not kept. " +
			"To cancel the restore, run `kubectl infra move --abort`.",
		Example: "  kubectl infra restore db --from 4f2a9c1e\n  kubectl infra restore staging --from db@latest",
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if from == "" {
				return usage(cmd, "specify --from with an ID that `kubectl infra backups` shows")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&from, "from", "", `The backup's ID, or "latest". Use NAME[/CONTRACT]@ID for the backup of another guest, or "none" to start empty.`)
	m.addMoveFlags(cmd)
	completeFlag(cmd, "from", f.completeBackups)
	return m.complete(cmd, f, func(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) error {
		if g.Deployment.IsProject() {
			o.Warn("the current Compose project will run on the restored data; if the backup is from before an update that you have not rolled back, first run kubectl infra deploy --rollback")
		}
		result, err := guestdata.Restore(ctx, c, g, from, o)
		if err != nil {
			return err
		}
		return m.printResult(result, g.Contract, "restored", "restore requested")
	})
}
