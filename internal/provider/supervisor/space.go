package supervisor

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// spaceInterval is how often the free space is checked once a disk has been kept.
	spaceInterval = 500 * time.Millisecond
	// Kept disks must leave a twentieth of the file system free. That reserve is capped at
	// maxFreeBytes and maxFreeInodes. Both caps are large enough that several guests cannot use up
	// the reserve between two checks.
	freeFraction  = 20
	maxFreeBytes  = 1 << 30
	maxFreeInodes = 1000
)

// reserve returns how many bytes must be free for the provider to keep disks or accept new guests.
// Running guests are paused only if even fewer bytes are free.
func reserve(s freespace.Space) int64 {
	return max(min(s.Total/freeFraction, maxFreeBytes), s.Floor()+s.Floor()/4)
}

// shortage returns how many bytes must be freed in the file system of a directory to restore the
// reserve.
func shortage(dir string) (int64, error) {
	s, err := freespace.Of(dir)
	if err != nil {
		return 0, err
	}
	missing := reserve(s) - s.Free
	if s.FreeInodes < min(s.Inodes/freeFraction, maxFreeInodes) {
		missing = max(missing, 1)
	}
	return missing, nil
}

// shortage is like the function of that name, but first lets the Kind free space if that is necessary.
func (p *Provider) shortage() (int64, error) {
	missing, err := p.config.shortage(p.config.Dir)
	if k, ok := p.kind.(Reclaimer); ok && missing > 0 && k.Reclaim() {
		return p.config.shortage(p.config.Dir)
	}
	return missing, err
}

// keptChanged triggers a measurement of the kept disks. It also starts the monitoring of free
// space, which continues until the provider is closed.
func (p *Provider) keptChanged() {
	p.kept.untidy.Store(true)
	p.kept.watch.Do(func() {
		p.background(func() { wait.UntilWithContext(p.ctx, p.checkSpace, spaceInterval) })
	})
}

// checkSpace evicts kept disks if space is short.
func (p *Provider) checkSpace(ctx context.Context) {
	missing, err := p.shortage()
	switch {
	case err != nil:
	case missing > 0:
		_, err = p.evict(ctx, missing)
	case p.kept.untidy.Swap(false):
		_, err = p.tidyKept(ctx)
	}
	if err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).V(1).Info("Failed to check the space of kept disks", "err", err)
	}
}

// evict deletes kept disks until it has freed the given number of bytes, and reports whether any
// kept disks existed. It adds up the sizes of the deleted disks, because a file system can be slow
// to report freed space.
func (p *Provider) evict(ctx context.Context, bytes int64) (bool, error) {
	disks, err := p.tidyKept(ctx)
	if err != nil || len(disks) == 0 {
		return false, err
	}
	inUse := p.bytesInUse(ctx)
	for bytes > 0 && len(disks) > 0 {
		if ctx.Err() != nil { // The sizes may be incomplete.
			return false, context.Cause(ctx)
		}
		i := provider.NextToEvictByUsage(disks, inUse)
		disk := &disks[i]
		removed, err := p.removeKept(ctx, p.keptPath(disk.Workspace, disk.ID), &disk.Ref)
		if removed {
			logEviction(ctx, disk)
		}
		if err != nil {
			return false, err
		}
		bytes -= disk.Bytes // If another controller has evicted the disk, its space is free too.
		disks = slices.Delete(disks, i, i+1)
	}
	return true, nil
}

// bytesInUse measures the guests of each deployment. It skips what it cannot read, because an error
// must not prevent an eviction.
func (p *Provider) bytesInUse(ctx context.Context) map[provider.Ref]int64 {
	inUse := map[provider.Ref]int64{}
	dirs, _ := dirsBelow(filepath.Join(p.config.Dir, "deployments"), "", "")
	for _, dir := range dirs {
		at := deploymentDir{dir: dir}
		if l, _ := at.ledger(); l != nil && !l.Deleted {
			inUse[l.Ref], _ = diskUsage(ctx, at.guests(), maxMeasuredFiles)
		}
	}
	return inUse
}

func logEviction(ctx context.Context, disk *provider.KeptDisk) {
	klog.FromContext(ctx).Info("Deleted a kept disk early because the host's disk is almost full",
		"workspace", disk.Workspace, "disk", disk.ID, "tenant", disk.Tenant, "bytes", disk.Bytes, "keptUntil", disk.KeptUntil)
}
