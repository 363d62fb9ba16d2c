package backup

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
)

type willingGuest struct{ Guest }

func (willingGuest) Fence(context.Context, []string) (string, error) { return "fence", nil }

func (willingGuest) Backup(context.Context, transfer.Store, transfer.BackupOptions) (transfer.BackupResult, error) {
	return transfer.BackupResult{}, nil
}

func TestOnlyAFenceWaitsForTheChecks(t *testing.T) {
	g := checkedGuest{Guest: willingGuest{}, locks: &guestlogin.Locks{}, uid: "a"}
	release, start := g.locks.HoldForChecks(g.uid), time.Now()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // A call that waits fails.

	_, err := g.Fence(ctx, nil)
	require.ErrorIs(t, err, context.Canceled)
	_, err = g.Backup(ctx, nil, transfer.BackupOptions{Fence: true})
	require.ErrorIs(t, err, context.Canceled)
	require.False(t, g.locks.BackupRanSince(g.uid, start))

	_, err = g.Backup(ctx, nil, transfer.BackupOptions{})
	require.NoError(t, err)
	require.True(t, g.locks.BackupRanSince(g.uid, start))

	release()
	_, err = g.Fence(ctx, nil)
	require.NoError(t, err)
}
