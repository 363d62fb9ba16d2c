package guestdata

import (
	"context"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// LimitForDisk returns the data.maxSize that suits a guest's disk, or 0 if the host chooses the disk.
//
// The plugin writes this limit when a disk grows. The API's default does not follow the disk, because the approval of a
// contract's backups covers the limit, and because a smaller disk must not lower it.
func LimitForDisk(size *v1alpha1.ComputeResources) int64 {
	if size == nil || size.Storage == nil {
		return 0
	}
	return compute.BackupLimitFor(size.Storage.Value())
}

// limitFollowsDisk reports whether data.maxSize is unset, or has the value that the contract's disk has given it.
func limitFollowsDisk(c *v1alpha1.Contract) bool {
	limit := c.Data.SizeLimit()
	return c.Data.MaxSize == nil || limit > v1alpha1.DefaultBackupMaxSize && limit == LimitForDisk(c.Resources)
}

// RaiseLimit sets data.maxSize to a number of bytes, unless it already allows that much.
func RaiseLimit(data *v1alpha1.ContractData, bytes int64) {
	if bytes > data.SizeLimit() {
		data.MaxSize = units.Bytes(bytes)
	}
}

// SetBackupLimit changes data.maxSize without a new guest, and waits until the next backup has that limit.
func SetBackupLimit(ctx context.Context, c *client.Client, g client.DeclaredGuest, limit *resource.Quantity, o *client.DataOptions) (*client.DataResult, error) {
	edited := g.Deployment.Declared(g.Contract).DeepCopy()
	edited.Data.MaxSize = limit
	result, err := c.EditContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	return result, awaitResult(ctx, c, g.Contract, result, o, func(ctx context.Context, e *client.Entry) (client.Progress, error) {
		p, err := o.Contracts.Pair(ctx, e.DeclaredGuest)
		if err != nil || !p.Running() || p.Current.Spec.Data.SizeLimit() == edited.Data.SizeLimit() {
			return client.Progress{Ready: true}, err
		}
		return client.Blocked("data.maxSize is saved, but does not apply to the guest yet: see kubectl infra status " + g.Deployment.Name), nil
	})
}
