package backup

import (
	"context"
	"errors"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file takes the backup before a stop. While the guest stays off, that backup is also the final backup of a move or a release.

// backUpBeforeStop ends the guest's programs and takes a backup. It sets no fence, because a fenced guest
// cannot shut down cleanly.
func (p *pass) backUpBeforeStop(ctx context.Context) error {
	if p.memory.progressAt.IsZero() {
		p.memory.progressAt = p.began
	}
	if compute.Stopped(p.c) {
		return errWaiting // The requester starts the guest.
	}
	if !p.memory.endedForStop {
		p.recordPorts(ctx)
	}
	p.data().StopBackup = nil
	err := p.backUp(ctx)
	failed := isFailure(err) && ctx.Err() == nil
	if err == nil || failed && p.givesUp(err) {
		p.data().StopGeneration = p.c.Generation
	}
	return err
}

// recordStopBackup notes a backup that has the last write of a guest which is about to stop.
func (p *pass) recordStopBackup(s repository.Snapshot, o transfer.BackupOptions, result transfer.BackupResult) {
	if p.task == taskBackupBeforeStop && o.Shutdown && !s.Inconsistent && len(result.Missing) == 0 {
		p.data().StopBackup = &v1alpha1.StopBackup{ID: s.ID.String(), Settings: compute.BackupSettings(p.c)}
	}
}

// useStopBackup makes the backup of a stop the final backup, unless the storage has lost it.
func (p *pass) useStopBackup(ctx context.Context) error {
	id, unread := compute.StopBackup(p.c), p.open(ctx)
	switch _, missing := p.snapshots.Find(id); {
	case unread != nil && (p.task != taskFinish || ctx.Err() != nil || errors.Is(unread, errUnreadable)):
		return unread
	case unread != nil: // An outage does not undo the backup, so it does not delay a release.
	case len(p.snapshots) == 0:
		return p.repositoryMissing("had backups")
	case missing != nil:
		p.data().StopBackup = nil
		return errInterrupted
	case p.task != taskFinish && !p.owns():
		return repository.ErrSuperseded
	}
	p.data().FinalBackup, p.data().FenceID = id, compute.FenceOfStop
	return nil //nolint:nilerr // a release goes on during an outage
}

// continueStopped ends the move of a guest that stays off. If the new guest has claimed the repository, this guest claims it
// again with its own data, so that the newest backup is not that of a failed guest.
func (p *pass) continueStopped(ctx context.Context) error {
	if err := p.lock(); err != nil {
		return err
	}
	if err := p.open(ctx); err != nil {
		return err
	}
	generation, err := p.generation(ctx)
	if err == nil && !p.owns() {
		err = p.claimStopBackup(ctx, generation)
	}
	if err == nil {
		p.data().FinalBackup, p.data().FenceID, p.data().Verified = "", "", false
		p.reportBackup(p.snapshots[0], transfer.BackupResult{})
	}
	return err
}

func (p *pass) claimStopBackup(ctx context.Context, generation int64) error {
	claim, err := p.snapshots.Find(p.data().FinalBackup)
	if err != nil {
		return problemf(v1alpha1.ReasonBackupNotFound, "the storage lacks backup %.8s, which has the data of the stopped guest; start the guest", p.data().FinalBackup)
	}
	if claim.Manifest, err = p.repo.Manifest(ctx, repository.Snapshots{claim}); err != nil {
		return err
	}
	w, err := p.repo.Begin(ctx, 0) // A full repository must not prevent a claim.
	if err != nil {
		return err
	}
	defer p.closeWriter(ctx, w)
	if err := p.confirm(ctx); err != nil {
		return err
	}
	claim.Kind, claim.Generation, claim.AppliedFrom = repository.Claim, generation, nil
	if claim, err = w.Commit(ctx, claim); err != nil {
		return err
	}
	p.added(claim)
	return nil
}
