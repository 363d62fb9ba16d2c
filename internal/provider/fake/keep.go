package fake

import (
	"context"
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

var _ provider.Keeper = (*Provider)(nil)

// keptGuest is a kept disk, and the last state of its guest.
type keptGuest struct {
	provider.KeptDisk
	guest *v1alpha1.GuestStatus
}

// Keep implements provider.Keeper.
func (p *Provider) Keep(ctx context.Context, r provider.Ref, token int64, until time.Time) error {
	return p.call(ctx, Call{Do: Keep, Ref: r, Token: token}, func(l *provider.Ledger) error {
		var g *v1alpha1.GuestStatus
		if planned := l.OnlyGuest(); planned != nil {
			g = p.guests[idOf(r, planned.Name)]
		}
		l.BeginKeep(until, g != nil && g.Reason != provider.CodeDiskLost)
		if disk := l.Entry(p.now()); disk != nil {
			if p.kept == nil {
				p.kept = map[string]*keptGuest{}
			}
			disk.Bytes = l.OnlyGuest().Storage
			p.kept[idOf(r, disk.ID)] = &keptGuest{*disk, g}
		}
		p.remove(l, nil)
		l.Deleted, l.Plan = true, nil
		return nil
	})
}

func (p *Provider) now() time.Time {
	if p.Clock == nil {
		return time.Now()
	}
	return p.Clock.Now()
}

// Undelete implements provider.Keeper.
func (p *Provider) Undelete(ctx context.Context, d *provider.Deployment, token int64) error {
	return p.call(ctx, Call{Do: Undelete, Ref: d.Ref, Token: token}, func(l *provider.Ledger) error {
		if done, err := l.BeginUndelete(d); done || err != nil {
			return err
		}
		id := idOf(d.Ref, l.KeptDisk)
		k := p.kept[id]
		if k == nil {
			return l.CheckKept(nil)
		}
		if err := l.Inherit(&k.KeptDisk, d); err != nil {
			return err
		}
		delete(p.kept, id)
		k.guest.Phase, k.guest.Reason, k.guest.ExitCode = v1alpha1.GuestStarting, "", nil
		p.guests[idOf(d.Ref, k.guest.Name)] = k.guest
		return nil
	})
}

// Kept implements provider.Keeper. It sorts the disks by workspace and ID.
func (p *Provider) Kept(context.Context) ([]provider.KeptDisk, error) {
	if p.Observing != nil {
		if err := p.Observing(); err != nil {
			return nil, err
		}
	}
	return p.KeptDisks(), nil
}

// KeptDisks returns the same disks as Kept, and never fails.
func (p *Provider) KeptDisks() []provider.KeptDisk {
	p.mu.Lock()
	defer p.mu.Unlock()
	var disks []provider.KeptDisk
	for _, id := range slices.Sorted(maps.Keys(p.kept)) {
		disks = append(disks, p.kept[id].KeptDisk)
	}
	return disks
}

// DeleteKept implements provider.Keeper. The call is recorded with the disk's Ref and no token.
func (p *Provider) DeleteKept(ctx context.Context, disk *provider.KeptDisk) error {
	return p.intercept(ctx, Call{Do: DeleteKept, Ref: disk.Ref}, func() error {
		if id := idOf(disk.Ref, disk.ID); p.kept[id] != nil && p.kept[id].Ref == disk.Ref {
			delete(p.kept, id)
		}
		return nil
	})
}
