package backup

import (
	"context"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkedGuests coordinates the calls that stop a guest's processes with the guest's checks.
type checkedGuests struct {
	Guests
	locks *guestlogin.Locks
}

// Open implements Guests.
func (g checkedGuests) Open(ctx context.Context, c *v1alpha1.ComputeContract) (Guest, error) {
	guest, err := g.Guests.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	return checkedGuest{Guest: guest, locks: g.locks, uid: c.UID}, nil
}

type checkedGuest struct {
	Guest
	locks *guestlogin.Locks
	uid   types.UID
}

// Backup implements Guest.
func (g checkedGuest) Backup(ctx context.Context, store transfer.Store, o transfer.BackupOptions) (transfer.BackupResult, error) {
	if o.Fence || o.Shutdown {
		if err := g.locks.AwaitNoChecks(ctx, g.uid); err != nil {
			return transfer.BackupResult{}, err
		}
	}
	defer g.locks.BeginBackup(g.uid)()
	return g.Guest.Backup(ctx, store, o)
}

// Fence implements Guest.
func (g checkedGuest) Fence(ctx context.Context, paths []string) (string, error) {
	if err := g.locks.AwaitNoChecks(ctx, g.uid); err != nil {
		return "", err
	}
	return g.Guest.Fence(ctx, paths)
}
