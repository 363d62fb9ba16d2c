package guestdata

import (
	"cmp"
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Size is a change of a contract's size. Each field that is nil keeps its value.
type Size struct {
	v1alpha1.ComputeResources
	// MaxBackupSize is data.maxSize.
	MaxBackupSize *resource.Quantity
}

func (s Size) changesGuest() bool { return s.ComputeResources != v1alpha1.ComputeResources{} }

// Resized returns a copy of the contract with another size. A new disk raises data.maxSize, unless the user has set it.
func Resized(g client.DeclaredGuest, size Size, warn func(string)) *v1alpha1.Contract {
	c := g.Deployment.Declared(g.Contract).DeepCopy()
	switch suitable := LimitForDisk(&size.ComputeResources); {
	case c.Data == nil:
	case size.MaxBackupSize != nil:
		c.Data.MaxSize = size.MaxBackupSize
		if known := g.Remembered().Backups; len(known) > 0 && known[0].Size > c.Data.SizeLimit() {
			warn(fmt.Sprintf("--max-backup-size %s is less than the newest backup, which has %s, so backups will fail; to allow them, run: kubectl infra resize %s --max-backup-size %s",
				c.Data.MaxSize, units.FormatSize(known[0].Size), g.Args(), units.Bytes(compute.BackupLimitFor(known[0].Size))))
		}
	case limitFollowsDisk(c):
		RaiseLimit(c.Data, suitable)
	case suitable > c.Data.SizeLimit():
		warn(fmt.Sprintf("data.maxSize still limits the backups to %s; to raise it to twice the disk, run: kubectl infra resize %s --max-backup-size %s",
			c.Data.MaxSize, g.Args(), units.Bytes(suitable)))
	}
	old := ptr.Deref(c.Resources, v1alpha1.ComputeResources{})
	if size.changesGuest() {
		c.Resources = &v1alpha1.ComputeResources{CPU: cmp.Or(size.CPU, old.CPU), Memory: cmp.Or(size.Memory, old.Memory), Storage: cmp.Or(size.Storage, old.Storage)}
	}
	return c
}

// Resize replaces a contract's guest with one of another size. The guest stays if only data.maxSize changes.
func Resize(ctx context.Context, c *client.Client, g client.DeclaredGuest, size Size, o *client.DataOptions) (*client.DataResult, error) {
	p, err := o.Contracts.DeclaredPair(ctx, g)
	if err == nil && size.MaxBackupSize != nil {
		err = g.RequireData()
	}
	if err != nil {
		return nil, err
	}
	edited := Resized(g, size, o.Warn)
	isSize := func(r *v1alpha1.ComputeResources) bool { return equality.Semantic.DeepEqual(r, edited.Resources) }
	keepsGuest := !size.changesGuest() || p.Running() && isSize(p.Spec.Resources) && isSize(p.Current.Spec.Resources)
	fate := "The guest declares no data, so it loses all its files."
	switch {
	case keepsGuest && !equality.Semantic.DeepEqual(p.Spec.Data, edited.Data):
		return SetBackupLimit(ctx, c, g, edited.Data.MaxSize, o)
	case keepsGuest:
		return &client.DataResult{Deployment: g.Deployment, Completed: true}, nil
	case p.Running() && p.Spec.Data != nil:
		fate = "The guest loses all files outside " + paths(p) + "."
		err = checkHandover(p)
	}
	if p.Running() {
		if err := cmp.Or(err, requireReplace(p), checkOwnDisk(ctx, c, edited, dataToMove(p), o), checkStopFirst(p, o)); err != nil {
			return nil, err
		}
		if err := o.Contracts.CheckAccount(ctx, p.Current); err != nil {
			return nil, err
		}
		if err := confirmHandover(ctx, o, p, "This replaces the guest of %s, changes its addresses, and runs its user data again. %s", p, fate+unchecked(p)); err != nil {
			return nil, err
		}
	}
	result, err := c.EditContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	return result, awaitReplacement(ctx, c, p, result, o, whileSpec(client.UntilReplaced, func(c *v1alpha1.Contract) bool { return isSize(c.Resources) }))
}
