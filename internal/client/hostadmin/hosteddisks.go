package hostadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// HostedDisk is a disk that this host keeps after the disk's guest has ended. The struct also
// contains the ComputeOffer whose status lists the disk.
type HostedDisk struct {
	*v1alpha1.KeptDisk
	// Handle is the tenant's verified handle. Only Host.AddHandles sets it.
	Handle string `json:"handle,omitempty"`

	offer *v1alpha1.ComputeOffer
}

// HostedDisks returns the kept disks that the workspace's ComputeOffers list in their status.
// Offers with the same provider list the same disks, but each disk is returned only once.
func HostedDisks(ctx context.Context, c *client.Client) ([]HostedDisk, error) {
	offers, err := c.Hosting.ComputeOffers().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return disksOf(offers.Items), nil
}

func disksOf(offers []v1alpha1.ComputeOffer) []HostedDisk {
	disks := []HostedDisk{}
	for i := range offers {
		offer := &offers[i]
		items := cmp.Or(offer.Status.KeptDisks, &v1alpha1.KeptDisksStatus{}).Items
		for j := range items {
			if !slices.ContainsFunc(disks, isDisk(items[j].Name)) {
				disks = append(disks, HostedDisk{KeptDisk: &items[j], offer: offer})
			}
		}
	}
	return disks
}

func isDisk(name string) func(HostedDisk) bool {
	return func(d HostedDisk) bool { return d.Name == name }
}

// DeleteKeptDisk makes the hosting controller delete a disk, by annotating an offer. It then waits
// until the disk is no longer listed.
func DeleteKeptDisk(ctx context.Context, c *client.Client, name string, timeout time.Duration) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		disks, err := HostedDisks(ctx, c)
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
			_, err = c.Hosting.ComputeOffers().Patch(ctx, offer.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
		}
		return err
	})
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = client.Poll(waiting, rebuildPollInterval, func(ctx context.Context) (bool, error) {
		disks, err := HostedDisks(ctx, c)
		return !slices.ContainsFunc(disks, isDisk(name)), err
	})
	if err != nil {
		return fmt.Errorf("disk %s is marked for deletion, but still exists; check that its hosting controller is running: %w", name, err)
	}
	return nil
}

// HandleField implements client.HandleHolder.
func (d *HostedDisk) HandleField() (did string, handle *string) { return d.Tenant, &d.Handle }
