package kubectlinfra

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// newBackup returns `kubectl infra backup`.
func newBackup(f *factory, s Streams) *cobra.Command {
	m, claim, dropDamaged := &dataCommand{Streams: s}, false, false
	cmd := &cobra.Command{
		Use:        "backup (NAME | TYPE/NAME) [CONTRACT]",
		SuggestFor: []string{"snapshot"},
		Short:      "Back up a guest's data now",
		Long: "Back up the directories that a contract declares in data.paths, in addition to the scheduled backups. " +
			"The guest must be running. With -o name, the command prints only the backup's ID.",
		Example: "  kubectl infra backup db\n  ID=$(kubectl infra backup web/front -o name)",
	}
	cmd.Flags().BoolVar(&claim, "claim", false, "Make this guest the owner of the contract's backups, after the reason Superseded or RepositoryMissing.")
	cmd.Flags().BoolVar(&dropDamaged, "drop-damaged", false, "After the backup, delete the earlier backups that lack data. This ends the reason RepositoryDamaged.")
	cmd.MarkFlagsMutuallyExclusive("claim", "drop-damaged")
	return m.complete(cmd, f, func(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) error {
		if m.output != "" && (!m.wait || m.dryRun != dryRunNone) {
			return usage(cmd, "--output prints the completed backup, so it cannot be combined with --wait=false or --dry-run")
		}
		o.DropDamaged = dropDamaged
		backup, err := guestdata.Backup(ctx, c, g, claim, o)
		switch {
		case err != nil:
		case backup == nil:
			_, err = fmt.Fprintf(s.Out, "%s contract/%s backup requested%s\n", g.Deployment.Target, g.Contract, m.dryRun.suffix())
		case m.output == "name":
			_, err = fmt.Fprintln(s.Out, backup.ID)
		case m.output != "":
			err = s.encode(backup, m.output)
		default:
			_, err = fmt.Fprintf(s.Out, "%s contract/%s backed up as %s (%s)\n", g.Deployment.Target, g.Contract, view.ShortID(backup.ID), units.FormatSize(backup.Size))
		}
		return err
	})
}
