package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// minProgress is how many bytes a failed attempt must store to count as progress.
const minProgress = 1 << 20

// isSuccessor reports whether the guest is the new guest of a move whose old guest still exists.
func (p *pass) isSuccessor() bool {
	return slices.ContainsFunc(p.others(), func(other *v1alpha1.ComputeContract) bool { return other.Name == p.c.Spec.Backup.Predecessor })
}

// fence keeps a Fenced guest stopped, with a final backup of its state.
func (p *pass) fence(ctx context.Context) error {
	if !compute.MayBeFenced(p.c) && !p.c.Spec.Backup.Aborted {
		p.recordPorts(ctx)
	}
	if compute.Discarded(p.c) {
		return p.fenceDiscarded(ctx)
	}
	p.data().FinalBackupFailed = false
	isSuccessor := p.isSuccessor()
	err := p.ensureFinalBackup(ctx)
	if !isFailure(err) || ctx.Err() != nil {
		return err
	}
	// The old guest of a move keeps serving while its backup fails. A guest that has a successor, or
	// that failed as a successor, must stop in any case.
	if errors.Is(err, repository.ErrSuperseded) && p.data().FenceID != "" || isSuccessor {
		if err := p.stopProcesses(ctx); err != nil {
			klog.FromContext(ctx).V(1).Info("Failed to fence the guest", "err", err)
		}
	}
	return err
}

// readBack reads the backups on which the next guest and an abort depend, before the guest is ended.
func (p *pass) readBack(ctx context.Context) error {
	if err := p.open(ctx); err != nil {
		return err
	}
	chosen, err := p.choose(ctx, p.data().FinalBackup)
	if err != nil {
		return err
	}
	if s := chosen.snapshot; s != nil && chosen.id() != p.data().FinalBackup {
		if err := cmp.Or(chosen.source, p.repo).ReadBack(ctx, s.Tree); err != nil {
			return err
		}
	}
	if final, err := p.snapshots.Find(p.data().FinalBackup); err == nil {
		if err := p.repo.ReadBack(ctx, final.Tree); err != nil {
			p.withdrawFinalBackup() // The next one sends the lost data again.
			return err
		}
	}
	p.data().Verified = true
	return nil
}

func (p *pass) announceFence(ctx context.Context) error {
	if p.data().FenceID == "" {
		p.data().FenceID = compute.FenceRequested
	}
	return p.confirm(ctx)
}

// ensureFinalBackup returns nil if the guest is fenced or stopped, and status.data.finalBackup has its state.
func (p *pass) ensureFinalBackup(ctx context.Context) error {
	if compute.Stopped(p.c) && compute.StartsForBackup(p.c) && p.data().FinalBackup == "" {
		return errWaiting
	}
	guest, err := p.login(ctx)
	if err != nil && compute.StopBackup(p.c) != "" {
		return p.useStopBackup(ctx)
	}
	if err != nil {
		return err
	}
	if p.data().FinalBackup != "" {
		fence, err := guest.FenceState(ctx)
		if err != nil {
			return err
		}
		if fence == p.data().FenceID {
			p.memory.fenceCheckedAt = p.Clock.Now()
			return nil
		}
		p.withdrawFinalBackup()
		if err := p.confirm(ctx); err != nil {
			return err
		}
	}
	return p.takeFinalBackup(ctx)
}

func (p *pass) takeFinalBackup(ctx context.Context) (err error) {
	defer p.measure(operationFinalBackup, &err)
	if err := p.lock(); err != nil {
		return err
	}
	if err := p.open(ctx); err != nil {
		return err
	}
	generation, err := p.generation(ctx)
	if err != nil {
		return err
	}
	if err := p.announceFence(ctx); err != nil {
		return err
	}
	var before int64
	if p.task == taskFinish {
		before = p.size(ctx)
	}
	s, result, err := p.transfer(ctx, repository.Final, generation)
	switch {
	case err != nil:
		if p.task == taskFinish && before >= 0 && p.size(ctx) >= before+minProgress {
			p.memory.progressAt = p.Clock.Now()
		}
		return err
	case s.Inconsistent:
		return fmt.Errorf("%w: %w", errInconsistent, &problem{v1alpha1.ReasonInconsistent, result.Inconsistent})
	}
	p.data().FinalBackup, p.data().FenceID, p.memory.fenceCheckedAt = s.ID.String(), result.FenceID, p.Clock.Now()
	if p.unread != nil {
		return nil // BackedUp says what the backup lacks.
	}
	message := fmt.Sprintf("the guest's processes are stopped, and backup %.8s has its last state; %s", s.ID.String(), result.Warning)
	p.set(v1alpha1.ConditionBackedUp, metav1.ConditionTrue, v1alpha1.ReasonFenced, strings.TrimSuffix(message, "; "))
	return nil
}

// size returns the size of the repository in bytes, or -1 if it cannot be read.
func (p *pass) size(ctx context.Context) int64 {
	if p.repo == nil {
		return 0
	}
	size, err := p.repo.Size(ctx)
	if err != nil {
		return -1
	}
	return size
}

// withdrawFinalBackup records that the guest may have changed since its fence.
func (p *pass) withdrawFinalBackup() {
	data := p.data()
	if data.FinalBackup != "" {
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionUnknown, v1alpha1.ReasonFenced, "the guest has continued since its final backup, so it needs another backup")
	}
	if compute.MayBeFenced(p.c) {
		data.FenceID = compute.FenceRequested
	}
	data.FinalBackup, data.FinalBackupFailed, data.Verified = "", false, false
}

// unfence lets the guest's processes continue. The status keeps its fenceID until the guest owns the
// repository, because that value entitles the guest of an aborted move to claim.
func (p *pass) unfence(ctx context.Context) error {
	guest, err := p.login(ctx)
	if err != nil {
		return err
	}
	if p.data().FinalBackup != "" && p.memory.backedUpAt.Equal(p.began) {
		p.data().FinalBackup = "" // The condition already describes this pass's backup.
	}
	p.withdrawFinalBackup()
	if err := p.confirm(ctx); err != nil {
		return err
	}
	if err := guest.Unfence(ctx); err != nil {
		return p.awaitRestart(err)
	}
	if compute.MayBeFenced(p.c) || !p.memory.restartedAt.IsZero() {
		p.noteResumed()
	}
	p.memory.restartedAt, p.memory.endedForStop = time.Time{}, false
	if p.owns() || !p.abortsMove() {
		p.data().FenceID = ""
	}
	return nil
}
