package kubectlinfra

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	k8swait "k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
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
			if err := c.deleteKeptDisk(cmd.Context(), name, timeout); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "kept disk %s deleted\n", name)
			return err
		},
	}
	cmd.Flags().StringVar(&name, "delete", "", "Permanently delete the disk with this name. Its tenant is not told.")
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "How long to wait until the disk is deleted.")
	return cmd
}

// hostedDisk is a kept disk with the offer that lists it.
type hostedDisk struct {
	*v1alpha1.KeptDisk
	offer *v1alpha1.ComputeOffer
}

// hostedDisks returns the disks that the workspace's offers list. Offers with the same provider list the same disks.
func (c *client) hostedDisks(ctx context.Context) ([]hostedDisk, error) {
	offers, err := c.hosting.ComputeOffers().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var disks []hostedDisk
	for i := range offers.Items {
		offer := &offers.Items[i]
		items := cmp.Or(offer.Status.KeptDisks, &v1alpha1.KeptDisksStatus{}).Items
		for j := range items {
			if !slices.ContainsFunc(disks, isDisk(items[j].Name)) {
				disks = append(disks, hostedDisk{&items[j], offer})
			}
		}
	}
	return disks, nil
}

func isDisk(name string) func(hostedDisk) bool {
	return func(d hostedDisk) bool { return d.Name == name }
}

func (f *factory) printHostedDisks(ctx context.Context, c *client, s Streams) error {
	disks, err := c.hostedDisks(ctx)
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		fmt.Fprintln(s.Err, "No kept disks found.")
		return nil
	}
	tenants := make([]string, len(disks))
	for i, d := range disks {
		tenants[i] = d.Tenant
	}
	handles, now := f.clusterIdentities().handles(ctx, tenants), s.Clock.Now()
	rows := [][]string{{"NAME", "TENANT", "SIZE", "USED", "ENDED", "KEPT UNTIL", "ID"}}
	for _, d := range disks {
		used := unknownCell
		if d.UsedBytes > 0 {
			const mebibyte = 1 << 20
			used = resource.NewQuantity((d.UsedBytes+mebibyte-1)/mebibyte*mebibyte, resource.BinarySI).String()
		}
		rows = append(rows, []string{
			d.Name, plain(cmp.Or(handles[d.Tenant], d.Tenant)), sizeCell(d.Size.CPU, d.Size.Memory, d.Size.Storage), used,
			agoCell(now, d.KeptAt.Time), keptUntilCell(now, d.KeptUntil.Time), d.ID,
		})
	}
	return table(s.Out, rows)
}

// deleteKeptDisk annotates an offer so that the hosting controller deletes a disk, and waits until
// the disk is no longer listed.
func (c *client) deleteKeptDisk(ctx context.Context, name string, timeout time.Duration) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		disks, err := c.hostedDisks(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(disks, isDisk(name))
		if i < 0 {
			return fmt.Errorf("--delete %q is not a kept disk: run `kubectl infra kept-disks` to list them", name)
		}
		offer := disks[i].offer
		pending := slices.DeleteFunc(strings.Split(offer.Annotations[v1alpha1.AnnotationDeleteKeptDisks], ","), func(other string) bool {
			return other == name || !slices.ContainsFunc(disks, isDisk(strings.TrimSpace(other)))
		})
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
			"resourceVersion": offer.ResourceVersion,
			"annotations":     map[string]string{v1alpha1.AnnotationDeleteKeptDisks: strings.Join(append(pending, name), ",")},
		}})
		if err == nil {
			_, err = c.hosting.ComputeOffers().Patch(ctx, offer.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
		}
		return err
	})
	if err != nil {
		return err
	}
	err = k8swait.PollUntilContextTimeout(ctx, rebuildPollInterval, timeout, true, func(ctx context.Context) (bool, error) {
		disks, err := c.hostedDisks(ctx)
		return !slices.ContainsFunc(disks, isDisk(name)), err
	})
	if err != nil {
		return fmt.Errorf("disk %s is marked for deletion, but still exists; check that its hosting controller is running: %w", name, err)
	}
	return nil
}
