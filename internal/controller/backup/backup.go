package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// inspect updates the status of a guest that holds data from the repository. An Active guest that owns
// the repository must run, but it can have a fence that the status lacks after a restore of the store.
func (p *pass) inspect(ctx context.Context) error {
	if err := p.continueAfterStop(ctx); err != nil {
		return err
	}
	if err := p.open(ctx); err != nil {
		return err
	}
	p.checkFrom(ctx)
	if !p.owns() {
		_, err := p.generation(ctx)
		return err
	}
	if online := offline(p.c) == nil; p.c.Spec.DataRole != v1alpha1.DataActive || !online || stopping(p.c) {
		return nil
	}
	if err := p.lock(); err != nil {
		return err
	}
	return p.unfence(ctx)
}

// generation returns the generation of the next snapshot of a guest that holds data. The result
// exceeds the repository's generation if the guest may claim the repository.
func (p *pass) generation(ctx context.Context) (int64, error) {
	highest := p.snapshots.Generation()
	switch {
	case p.owns():
		return highest, nil
	case p.task == taskRequestedBackup && claimToken(p.c) != "", (p.task == taskRequestedBackup || p.task == taskContinueStopped) && p.abortsMove():
		return highest + 1, p.awaitReleases()
	case len(p.snapshots) == 0:
		return 1, p.checkEmpty(ctx)
	}
	return 0, repository.ErrSuperseded
}

// abortsMove reports whether the user has told a fenced guest to continue. A change of the role is not
// enough, because a restored store may not know that a successor has taken over.
func (p *pass) abortsMove() bool {
	return compute.MayBeFenced(p.c) && p.c.Annotations[v1alpha1.AnnotationAbortMove] != ""
}

// backUp takes a backup of an Active guest, and answers the request that asked for it.
func (p *pass) backUp(ctx context.Context) (err error) {
	defer p.measure(operationBackup, &err)
	if err := p.lock(); err != nil {
		return err
	}
	damaged := compute.Reason(p.c, v1alpha1.ConditionBackedUp) == v1alpha1.ReasonRepositoryDamaged
	recheck := damaged || maintenanceOverdue(p.c, p.began)
	if recheck && compute.PendingBackup(p.c) != "" && !compute.MayBeFenced(p.c) {
		_ = p.maintain(ctx) // The user may have repaired the storage. The backup reports any remaining damage.
	}
	s, err := p.backUpAndContinue(ctx)
	switch {
	case err == nil:
		flaw := p.flaw(s)
		if flaw == "" { // A flawed backup is no substitute for the damaged ones.
			if err := p.dropDamaged(ctx); err != nil {
				flaw = fmt.Sprintf("%s (backup %.8s was stored anyway)", explain(p.c, err, v1alpha1.ReasonBackupFailed).message, s.ID.String())
			}
		}
		p.answer(s.ID.String(), flaw)
		repeats := flaw != "" && p.task == taskScheduledBackup || p.data().MountsUnknown && p.task == taskRequestedBackup
		p.memory.retryOwed = repeats && !p.memory.retryOwed
	case errors.Is(err, errProvenance):
		p.answer(s.ID.String(), explain(p.c, err, v1alpha1.ReasonBackupFailed).message)
	case isFailure(err) && ctx.Err() == nil:
		p.memory.afterCheck = ""
		p.answer("", explain(p.c, err, v1alpha1.ReasonBackupFailed).message)
	}
	return err
}

// flaw explains why the backup that was just stored may not restore the service. It is empty for a good backup.
func (p *pass) flaw(s repository.Snapshot) string {
	unwanted := s.Inconsistent && p.c.Spec.Data.MaxPause() > 0
	reported := compute.DataFailure(p.c.Status.Conditions, v1alpha1.ConditionBackedUp)
	if reported == nil {
		return ""
	}
	if unwanted || len(p.data().MissingPaths) > 0 || reported.Reason == v1alpha1.ReasonLinkOutsidePaths {
		return fmt.Sprintf("%s (backup %.8s was stored anyway)", reported.Message, s.ID.String())
	}
	return ""
}

// backUpAndContinue takes a backup, and lifts any fence unless another guest owns the repository. A
// guest that was Fenced continues even if its backup fails, because a failing backup is a usual reason
// to give up a move.
func (p *pass) backUpAndContinue(ctx context.Context) (s repository.Snapshot, err error) {
	if err := p.continueAfterStop(ctx); err != nil {
		return s, err
	}
	wasFenced := p.data().FenceID != ""
	var generation int64
	if err = p.open(ctx); err == nil {
		p.checkFrom(ctx)
		generation, err = p.generation(ctx)
	}
	if errors.Is(err, repository.ErrSuperseded) || errors.Is(err, errWaiting) {
		return s, err
	}
	if err == nil && p.owns() { // The round trips of the login leave time to read the repository.
		preloading, cancel := context.WithCancel(ctx)
		defer p.preload.Wait()
		defer cancel()
		p.preload.Go(func() { p.repo.Preload(preloading, p.snapshots[0].Tree) })
	}
	if (wasFenced || !p.memory.inspected && !stopping(p.c)) && p.owns() { // The status can lack a fence; see inspect.
		if err := p.unfence(ctx); err != nil {
			return s, err
		}
		wasFenced = false
	}
	var result transfer.BackupResult
	if err == nil {
		kind := repository.Scheduled
		if compute.PendingBackup(p.c) != "" || claimToken(p.c) != "" || p.task == taskBackupBeforeStop {
			kind = repository.Manual
		}
		p.memory.endedForStop = p.memory.endedForStop || stopping(p.c)
		s, result, err = p.transfer(ctx, kind, generation)
	}
	if err != nil {
		p.logout()
	}
	if wasFenced || result.FenceID != "" {
		if unfenceErr := p.unfence(ctx); err == nil {
			err = unfenceErr
		}
	}
	return s, err
}

// transfer copies the guest's data and adds the snapshot. A backup of the kind Final fences the guest.
func (p *pass) transfer(ctx context.Context, kind repository.Kind, generation int64) (s repository.Snapshot, result transfer.BackupResult, err error) {
	p.checkMounts(ctx)
	guest, err := p.login(ctx)
	if err != nil {
		return s, result, err
	}
	p.preload.Wait()
	if err := p.create(ctx); err != nil {
		return s, result, err
	}
	spec, from := p.c.Spec.Data, p.readProvenance(ctx)
	ctx = storage.WithQuota(ctx, p.urgent(kind))
	w, err := p.repo.Begin(ctx, p.sizeLimit(ctx, kind))
	if err != nil {
		return s, result, err
	}
	defer p.closeWriter(ctx, w)
	options := transfer.BackupOptions{
		Paths: spec.Paths, Exclude: spec.Exclude, MaxSize: spec.SizeLimit(), MaxPause: spec.MaxPause(), Fence: kind == repository.Final,
		Shutdown: stopping(p.c), MaxSpool: p.spoolLimit(),
		Progress: p.progress(ctx, v1alpha1.OperationBackup),
	}
	if result, err = p.copyData(ctx, guest, w, options); err != nil {
		return s, result, err
	}
	s = repository.Snapshot{
		Tree: result.Tree, Paths: result.Paths, Size: result.Size, Inconsistent: result.Inconsistent != "",
		Kind: kind, Generation: generation, AuthorizedKey: p.c.Status.Attempt.AuthorizedKey, OutsideLinks: result.OutsideLinks,
	}
	if s.Inconsistent && kind == repository.Final {
		s.Kind = repository.Scheduled
		if p.task == taskFence && p.memory.failures > 0 && p.owns() && p.snapshots[0].Inconsistent {
			return s, result, nil // A move retries without a limit, so it keeps only the first such backup.
		}
	}
	if err := p.awaitProvenance(); err != nil && p.owns() && p.snapshots[0].Tree == s.Tree {
		return p.snapshots[0], result, err // The data is stored.
	}
	if !p.owns() {
		if s.Kind == repository.Scheduled {
			s.Kind = repository.Claim
		}
		// A new repository records a spent value too, so that the value cannot replace this guest.
		if len(p.snapshots) == 0 && spec.From != "" && (spec.From == v1alpha1.FromNone || p.newFrom() == "") {
			s.AppliedFrom = restoreKeys(spec)
		}
		if err := p.confirm(ctx); err != nil {
			return s, result, err
		}
	}
	if s, err = p.commit(ctx, w, s, from); err != nil {
		return s, result, err
	}
	p.added(s)
	p.data().MissingPaths, p.data().HasHook = result.Missing, result.HasHook
	if err := p.awaitProvenance(); err != nil {
		return s, result, err
	}
	p.recordStopBackup(s, options, result)
	if request := p.c.Spec.Backup.Request; request != "" {
		p.data().ObservedRequest = request
	}
	if p.newFrom() == "" {
		p.checkFrom(ctx)
	}
	p.reportBackup(s, result)
	return s, result, nil
}

// copyData sends the guest's files to a Writer. It fails if the guest lacks a required path.
func (p *pass) copyData(ctx context.Context, guest Guest, w *repository.Writer, options transfer.BackupOptions) (transfer.BackupResult, error) {
	var dropped []string
	options.Required, dropped = p.requiredPaths()
	result, err := guest.Backup(ctx, w, options)
	switch {
	case errors.Is(err, transfer.ErrRestarting):
		err = p.awaitRestart(err)
	case errors.Is(err, repository.ErrFull):
		p.memory.maintenanceOwed, p.memory.full = true, true
	case errors.Is(err, transfer.ErrPathMissing) && len(dropped) > 0:
		// The guest's message assumes that the missing path was in the last backup.
		err = fmt.Errorf("%w: the guest does not have all of %.200s, and a backup would drop %.200q, which the newest one contains; create the path in the guest, or correct data.paths",
			transfer.ErrPathMissing, strings.Join(options.Paths, ", "), strings.Join(dropped, ", "))
	}
	return result, err
}

// requiredPaths returns the paths without which a backup fails, and the paths of the newest backup that
// are no longer declared. A backup that drops a path requires all declared paths, because a mistyped
// path would otherwise leave the next guest without data.
func (p *pass) requiredPaths() (required, dropped []string) {
	if len(p.snapshots) == 0 || p.c.Spec.DataRole == v1alpha1.DataFenced && p.isSuccessor() { // A failed script can have removed a path.
		return nil, nil
	}
	previous, declared := p.snapshots[0].Paths, p.c.Spec.Data.Paths
	dropped = slices.DeleteFunc(slices.Clone(previous), func(path string) bool { return slices.Contains(declared, path) })
	if len(dropped) > 0 {
		return declared, dropped
	}
	return previous, nil
}

// urgent reports whether a move, a stop, a release or a host's notice depends on a backup.
func (p *pass) urgent(kind repository.Kind) bool {
	return kind == repository.Final || requested(p.c) || p.task == taskBackupBeforeStop
}

// sizeLimit returns how large a backup may make the repository. A move or release cannot wait for a
// prune, so its backup may add up to maxSize to a repository of any size. Its retries share that amount.
func (p *pass) sizeLimit(ctx context.Context, kind repository.Kind) int64 {
	limit := p.c.Spec.Data.SizeLimit()
	if !p.urgent(kind) {
		return limit
	}
	if p.memory.sizeBefore <= 0 {
		p.memory.sizeBefore = p.size(ctx)
	}
	return limit + max(p.memory.sizeBefore, 0)
}

// closeWriter keeps the chunks of a failed or canceled backup for the next attempt, and unlocks the
// repository.
func (p *pass) closeWriter(ctx context.Context, w *repository.Writer) {
	if err := w.Close(ctx); err != nil {
		klog.FromContext(ctx).V(1).Info("Failed to close the repository", "err", err)
	}
}

// reportBackup sets BackedUp after a backup.
func (p *pass) reportBackup(s repository.Snapshot, result transfer.BackupResult) {
	var reason, message string
	status := metav1.ConditionFalse
	switch {
	case p.unread != nil:
		reason, message = v1alpha1.ReasonBackupFailed, p.unread.Error()
	case result.Inconsistent != "" && p.c.Spec.Data.MaxPause() > 0:
		reason, message = v1alpha1.ReasonInconsistent, result.Inconsistent
	case len(result.Missing) > 0:
		reason = v1alpha1.ReasonPathMissing
		message = "the backup lacks " + strings.Join(result.Missing, ", ") + ", which the guest does not have; create the path in the guest, or correct data.paths"
	case len(result.OutsideLinks) > 0:
		reason = v1alpha1.ReasonLinkOutsidePaths
		message = fmt.Sprintf("the backup lacks the data behind the link %.700s; add its target to data.paths, or the link to data.exclude", strings.Join(result.OutsideLinks, ", "))
	default:
		status, reason = metav1.ConditionTrue, v1alpha1.ReasonBackedUp
		message = fmt.Sprintf("the newest backup is %.8s from %s", s.ID.String(), timeText(s.Time))
		if s.Inconsistent {
			message += "; it is inconsistent, because files changed while it was taken"
		}
	}
	var warning string
	if result.Warning != "" {
		warning = "; " + result.Warning
	}
	p.memory.afterCheck = ""
	ordinary := p.task == taskScheduledBackup || p.task == taskRequestedBackup
	if status == metav1.ConditionTrue && (p.memory.damage != "" || ordinary && p.repo.NeedsCheck()) {
		p.memory.afterCheck = message + warning
		status, reason = metav1.ConditionFalse, v1alpha1.ReasonRepositoryDamaged
		message = cmp.Or(p.memory.damage, "the storage has a missing or corrupt file, and has not passed a check since; "+message)
	}
	p.set(v1alpha1.ConditionBackedUp, status, reason, message+warning)
	p.reportUnreadable()
}

// forget removes this controller's part of the status from a contract that no longer has data.
func (p *pass) forget(ctx context.Context) error {
	if p.data().FenceID != "" && compute.HasGuest(p.c) && !compute.Stopped(p.c) {
		if err := p.unfence(ctx); err != nil {
			return err
		}
	}
	p.c.Status.Data = nil
	for _, kind := range ownConditions {
		meta.RemoveStatusCondition(&p.c.Status.Conditions, kind)
	}
	return nil
}
