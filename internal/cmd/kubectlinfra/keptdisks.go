package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
)

// newKeptDisks returns `kubectl infra kept-disks`.
func newKeptDisks(f *factory, s Streams) *cobra.Command {
	var name string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "kept-disks",
		Short: "List or delete the disks that this host keeps for ended guests",
		Long: "List the disks that this host keeps for its tenants' ended guests, or delete one.\n\n" +
			"A tenant can undelete a disk until its time has passed. To list the disks of your own guests, run `kubectl infra undelete`.",
		Example:           "  kubectl infra kept-disks\n  kubectl infra kept-disks --delete NAME",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := f.client()
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("delete") {
				return f.printHostedDisks(cmd.Context(), c, s)
			}
			if err := hostadmin.DeleteKeptDisk(cmd.Context(), c, name, timeout); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "kept disk %s deleted\n", name)
			return err
		},
	}
	cmd.Flags().StringVar(&name, "delete", "", "Permanently delete the disk with this name. Its tenant gets no notice.")
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "How long to wait until the disk is deleted.")
	return cmd
}

func (f *factory) printHostedDisks(ctx context.Context, c *client.Client, s Streams) error {
	disks, err := hostadmin.HostedDisks(ctx, c)
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		fmt.Fprintln(s.Err, "No offer lists a kept disk.")
		return nil
	}
	tenants := make([]string, len(disks))
	for i, d := range disks {
		tenants[i] = d.Tenant
	}
	handles, now := f.clusterIdentities().Handles(ctx, tenants), s.Clock.Now()
	rows := [][]string{{"NAME", "TENANT", "SIZE", "USED", "ENDED", "KEPT UNTIL", "ID"}}
	for _, d := range disks {
		used := unknownCell
		if d.UsedBytes > 0 {
			const mebibyte = 1 << 20
			used = resource.NewQuantity((d.UsedBytes+mebibyte-1)/mebibyte*mebibyte, resource.BinarySI).String()
		}
		rows = append(rows, []string{
			d.Name, quote(cmp.Or(handles[d.Tenant], d.Tenant)), sizeCell(d.Size.CPU, d.Size.Memory, d.Size.Storage), used,
			agoCell(now, d.KeptAt.Time), keptUntilCell(now, d.KeptUntil.Time), d.ID,
		})
	}
	return table(s.Out, rows)
}
