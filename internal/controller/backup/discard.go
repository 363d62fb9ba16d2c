package backup

import (
	"context"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file ends a guest whose data the next guest does not receive: the old guest of a rollback, or
// the new guest of an aborted move. Such a guest may be broken, so every step has a time limit.

const (
	// fenceTimeout is how long such a guest has to stop its processes.
	fenceTimeout = 30 * time.Second
	// singleAttemptTimeout limits its only final backup.
	singleAttemptTimeout = 10 * time.Minute
)

// discarded reports whether a move does not depend on the guest's final backup.
func discarded(c *v1alpha1.ComputeContract) bool {
	rollsBack := c.Spec.Data.From != "" && compute.Data(c).PendingFrom == c.Spec.Data.From
	return c.Spec.DataRole == v1alpha1.DataFenced && (rollsBack || c.Spec.Backup.Aborted)
}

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
	if p.c.Spec.Backup.Aborted && p.data().FinalBackup == "" {
		if err := p.stopProcesses(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, singleAttemptTimeout)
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
