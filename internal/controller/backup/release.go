package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file takes the final backup of a release, and decides when a release or a stop goes on without its backup.

const (
	// urgentLoginTimeout is how long an urgent release waits for a guest that does not answer.
	urgentLoginTimeout = 30 * time.Second
	// killTimeout limits the last call to a guest that is being released.
	killTimeout = time.Minute
)

// finish prepares the release of the guest, and sets status.data.finished when the release may proceed.
func (p *pass) finish(ctx context.Context) error {
	if p.memory.progressAt.IsZero() {
		p.memory.progressAt = p.began
	}
	err := p.backUpForRelease(ctx)
	if errors.Is(err, errUnused) {
		p.data().Finished = true
		return nil
	}
	if err != nil && (!isFailure(err) || ctx.Err() != nil || !p.givesUp(err)) {
		return err
	}
	if p.data().FinalBackup == "" {
		p.reportLoss(err)
	}
	if err != nil {
		p.logout()
	}
	// A final backup must be in the status before the kill, which ends the state that it describes.
	if err := p.confirm(ctx); err != nil {
		return err
	}
	if !isUnreachable(err) && p.data().FenceID != "" && !compute.Stopped(p.c) {
		p.kill(ctx)
	}
	p.data().Finished = true
	return nil
}

func (p *pass) backUpForRelease(ctx context.Context) error {
	if err := p.requireData(ctx); err != nil {
		return err
	}
	if skipsFinalBackup(p.c) {
		return errSkipped
	}
	// The stored fenceID also shows the requester that the final backup has begun.
	if err := p.announceFence(ctx); err != nil {
		return err
	}
	switch {
	case !compute.Expendable(p.c):
		return p.ensureFinalBackup(ctx)
	case p.data().FinalBackupFailed:
		return errGivenUp
	}
	return p.attemptFinalBackup(ctx)
}

// requireData returns errUnused if the guest has no data of its own. A restored store can lack the guest's claim, so the
// repository must confirm that. A wrong storage is a usual reason to release a new guest, so the guest can confirm it too.
func (p *pass) requireData(ctx context.Context) error {
	switch {
	case compute.OwnsData(p.c):
		return nil
	case p.c.Spec.DataRole == v1alpha1.DataStandby || skipsFinalBackup(p.c):
		return errUnused
	}
	unread := p.open(ctx)
	switch {
	case compute.OwnsData(p.c):
		return nil
	case unread == nil && len(p.snapshots) > 0:
		return errUnused
	}
	g, err := p.login(ctx)
	var phase guest.Phase
	if err == nil {
		phase, err = g.Phase(ctx)
	}
	switch {
	case err == nil && phase != guest.Unconfigured:
		return nil
	case err == nil || unread == nil:
		return errUnused
	}
	return unread
}

// givesUp reports whether a release or a stop proceeds after its backup has failed. The durations use the
// monotonic clock, so a sleep of the requester's machine does not count. A restart of the controller begins them again.
func (p *pass) givesUp(err error) bool {
	c, waited := p.c, p.Clock.Since(p.memory.progressAt)
	switch unreachable := isUnreachable(err); {
	case errors.Is(err, errSkipped), compute.Expendable(c), p.hasSuccessor(err), unreachable && p.data().FinalBackup != "":
		return true
	case p.task == taskFinish && compute.RequiresFinalBackup(c):
		return false
	case errors.Is(err, errInconsistent), errors.Is(err, repository.ErrSuperseded), errors.Is(err, transfer.ErrStalled):
		return true
	case unreachable && compute.Stopped(c): // Nothing starts the guest, or the task would have waited.
		return true
	case unreachable && compute.ReleaseIsUrgent(c):
		return compute.Unreachable(c) || waited >= urgentLoginTimeout
	}
	return waited >= compute.FinalBackupTimeout
}

// hasSuccessor reports whether the new guest of a move has taken this guest's data over. The argument is the error of a backup.
func (p *pass) hasSuccessor(err error) bool {
	later := func(other *v1alpha1.ComputeContract) bool {
		return compute.Data(other).Generation > p.data().Generation
	}
	return p.c.Spec.DataRole == v1alpha1.DataFenced && (errors.Is(err, repository.ErrSuperseded) || slices.ContainsFunc(p.others(), later))
}

// reportLoss reports a release without a final backup.
func (p *pass) reportLoss(cause error) {
	if !errors.Is(cause, errSkipped) {
		p.data().StopBackup = nil // If there is one, the storage lacks it.
		if compute.Reason(p.stored, v1alpha1.ConditionBackedUp) != v1alpha1.ReasonFinalBackupFailed {
			abandoned.Inc()
		}
	}
	if compute.LastWriteOf(p.c) == compute.WriteBackedUp {
		return
	}
	remedy := "run kubectl infra undelete to see whether the host keeps the disk"
	switch keep := p.c.Status.KeepSeconds; {
	case keep == nil:
	case *keep == 0:
		remedy = "the host does not keep the disk"
	default:
		remedy = "run kubectl infra undelete before " + timeText(p.Clock.Now().Add(time.Duration(*keep)*time.Second)) + " to get the disk back"
	}
	if compute.Discarded(p.c) && !p.c.Spec.Backup.Aborted {
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonFinalBackupFailed,
			"the rollback has replaced the old guest without a final backup, which matters only if you need that guest's last changes; "+remedy)
		return
	}
	if isUnreachable(cause) && compute.Stopped(p.c) {
		cause = errStopped
	}
	// The remedy of the cause no longer applies, because the guest is about to end.
	why, _, _ := strings.Cut(explain(p.c, cause, v1alpha1.ReasonBackupFailed).message, "; ")
	p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonFinalBackupFailed, p.notBackedUp()+"; "+remedy+" ("+why+")")
}

// kill kills the processes of a fenced guest, so that they cannot continue while the guest shuts down.
// A failure does not delay the release. A guest without a fence refuses, and shuts down as usual.
func (p *pass) kill(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	g, err := p.login(ctx)
	if err == nil {
		err = g.Kill(ctx)
	}
	if err != nil {
		klog.FromContext(ctx).V(1).Info("The guest's processes were not killed", "err", err)
	}
}
