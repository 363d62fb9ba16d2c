package backup

import (
	"context"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/model/compute"
)

// This file ends a guest whose data the next guest does not receive: the old guest of a rollback, or
// the new guest of an aborted move. Such a guest may be broken, so every step has a time limit.

// fenceTimeout is how long such a guest has to stop its processes.
const fenceTimeout = 30 * time.Second

// fenceDiscarded tries the final backup once, and stops the guest's processes whatever the result.
func (p *pass) fenceDiscarded(ctx context.Context) error {
	if !p.data().FinalBackupFailed {
		err := p.attemptFinalBackup(ctx)
		if !isFailure(err) || ctx.Err() != nil || p.data().FinalBackup != "" {
			return err
		}
		p.reportFailure(err)
	}
	if err := p.stopProcesses(ctx); err != nil {
		if !isFailure(err) || ctx.Err() != nil {
			return err
		}
		klog.FromContext(ctx).V(1).Info("Failed to fence the guest", "err", err)
		p.data().FenceID = compute.FenceRequested
	}
	p.data().FinalBackupFailed, p.memory.fenceCheckedAt = true, p.Clock.Now()
	return nil
}

// attemptFinalBackup is like ensureFinalBackup, with time limits.
func (p *pass) attemptFinalBackup(ctx context.Context) error {
	if p.c.Spec.Backup.Aborted && compute.LastWriteOf(p.c) != compute.WriteBackedUp {
		if err := p.stopProcesses(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, compute.FinalBackupTimeout)
	defer cancel()
	defer p.logout() // The session ends with its context.
	return p.ensureFinalBackup(ctx)
}

// stopProcesses fences the guest without a backup.
func (p *pass) stopProcesses(ctx context.Context) error {
	p.logout()
	if err := p.announceFence(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	defer p.logout()
	guest, err := p.login(ctx)
	if err != nil {
		return err
	}
	fence, err := guest.Fence(ctx, p.c.Spec.Data.Paths)
	if err == nil && p.data().FinalBackup == "" { // A final backup is valid only for its own fence.
		p.data().FenceID = fence
	}
	return err
}
