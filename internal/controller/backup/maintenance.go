package backup

import (
	"cmp"
	"context"
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// scheduleMaintenance makes maintenance due at once if a task has filled the storage, which other
// contracts share, has met new damage, or has ended an outage. The argument is the task's error.
func (p *pass) scheduleMaintenance(err error) {
	if p.task == taskMaintain || p.repo == nil {
		return
	}
	m := p.memory
	m.noSpace = errors.Is(err, storage.ErrNoSpace)
	if m.noSpace || errors.Is(err, repository.ErrFull) {
		m.overQuota = errors.Is(err, storage.ErrQuota)
	}
	m.full = m.full || m.noSpace
	newDamage := err == nil && (m.damage == "" && p.repo.NeedsCheck() || m.unmarked && p.task == taskScheduledBackup)
	outageEnded := err == nil && m.failures > 0 && maintenanceFailure(p.c) != nil
	if m.noSpace || newDamage || outageEnded {
		m.maintenanceOwed, m.maintainedAt = true, time.Time{}
	}
}

// shareDamage makes the guests that own a repository check it, if another guest's restore has met damage.
func (p *pass) shareDamage(err error) {
	if p.task != taskRestore || p.memory.failures > 0 || explain(p.c, err, "").reason != v1alpha1.ReasonRepositoryDamaged {
		return
	}
	source, _ := v1alpha1.ParseFrom(p.newFrom()) // The server has validated the value.
	for _, other := range p.API.Sharing(p.key.Workspace, cmp.Or(source.Repository, p.c.Spec.Backup.Repository)) {
		k := Key{Workspace: p.key.Workspace, Name: other.Name}
		if p.suspected.Store(k, true); p.Enqueue != nil && k != p.key {
			p.Enqueue(k)
		}
	}
}

// shareFinding tells the guest that owns a repository about the damage or refusal that a query has found.
func (r *Reconciler) shareFinding(q *recovery.PendingQuery, damage error) {
	for _, c := range r.API.Sharing(q.Workspace, v1alpha1.BackupRepository(q.Name, q.Contract)) {
		if compute.Ended(c) || !compute.OwnsData(c) || ptr.Deref(c.Spec.Backup.SecretRef, v1alpha1.SecretReference{}).Name != q.Secret.Name {
			continue
		}
		k := Key{Workspace: q.Workspace, Name: c.Name}
		if r.findings.Store(k, damage); r.Enqueue != nil {
			r.Enqueue(k)
		}
	}
}

// reportFinding shows the damage or refusal that a query has found. A rehearsal must not change the storage, so the repair waits for
// the next backup.
func (p *pass) reportFinding() {
	found, _ := p.findings.LoadAndDelete(p.key)
	switch finding, _ := found.(error); {
	case errors.Is(finding, repository.ErrRefused):
		p.reportMaintenance(finding)
		p.memory.maintainedAt = p.Clock.Now()
	case finding != nil:
		p.memory.damage, p.memory.unmarked = explain(p.c, finding, "").message, true
	}
	if p.memory.unmarked && compute.Condition(p.c, v1alpha1.ConditionBackedUp, metav1.ConditionTrue) != nil {
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonRepositoryDamaged, p.memory.damage)
	}
}

// markFinding repeats the reads of a query, which could not mark the corrupt packs.
func (p *pass) markFinding(ctx context.Context) error {
	m := p.memory
	if !m.unmarked || len(p.snapshots) == 0 {
		return nil
	}
	if err := p.repeatQuery(ctx); err != nil {
		return err
	}
	m.unmarked, m.repairOwed, m.maintenanceOwed = false, true, true
	return nil
}

// repeatQuery reads what a query verifies, and marks the packs that are corrupt or refused.
func (p *pass) repeatQuery(ctx context.Context) error {
	chosen, _ := chooseSnapshot(p.snapshots, p.c.Spec.Data) // Without a choice, no query has verified anything.
	s := ptr.Deref(chosen.snapshot, p.snapshots[0])
	if !s.Secret.IsZero() {
		_, _ = p.repo.Secret(ctx, s.Secret) // The read marks a corrupt pack.
	}
	return p.repo.MarkDamage(ctx, s.Tree, recovery.VerifiedBytes)
}

// maintain rereads a part of the repository and prunes it. It returns damage, and reports any other
// failure in the condition BackupsMaintained.
func (p *pass) maintain(ctx context.Context) error {
	if err := p.lock(); err != nil {
		return err
	}
	m := p.memory
	pruned, err := p.checkAndPrune(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	p.measure(operationMaintenance, &err)
	p.reportMaintenance(err)
	m.maintainedAt = p.Clock.Now()
	if !m.noSpace { // Without its backoff, a backup that is too large would fill the storage again at once.
		m.failedAt = time.Time{}
	}
	switch {
	case errors.Is(err, errUnreadable): // The next backup that succeeds proves the repair.
		return err
	case errors.Is(err, repository.ErrDamaged):
		m.repairOwed = m.repairOwed || m.damage == ""
		m.damage = explain(p.c, err, v1alpha1.ReasonRepositoryDamaged).message
		return err
	case err != nil:
		klog.FromContext(ctx).Info("Failed to check or prune backups", "err", err)
	default:
		// If backups are failing, the repository may need the prune that a hold or a move has prevented.
		m.maintenanceOwed = !pruned && m.failures > 0
		if !p.owns() { // Nothing was checked.
			m.afterCheck = ""
		}
		p.reportIntact()
	}
	return nil
}

// checkAndPrune reports whether it has pruned. Nothing is pruned during a hold, or while another guest
// may be restoring from the repository.
func (p *pass) checkAndPrune(ctx context.Context) (pruned bool, err error) {
	if err := p.open(ctx); err != nil || p.repo == nil {
		return false, err
	}
	firstDidNotFit := p.memory.full && len(p.data().Backups) == 0
	if !p.owns() && !firstDidNotFit {
		return false, nil
	}
	if err := p.markFinding(ctx); err != nil {
		return false, err
	}
	finding := p.repo.Check(ctx)
	if finding == nil && readRefused(p.c) && len(p.snapshots) > 0 { // A query may have met a pack that is not due.
		finding = p.repeatQuery(ctx)
	}
	if finding != nil && !isFinding(finding) || p.c.Spec.Backup.Paused || len(p.others()) > 0 {
		return false, finding
	}
	if err := p.confirm(ctx); err != nil {
		return false, err
	}
	if err = p.repo.Prune(ctx, p.policy()); err == nil {
		err = p.list(ctx)
	}
	return true, errors.Join(finding, err)
}

// isFinding reports whether an error concerns particular files of a repository, which pruning removes once they have expired.
func isFinding(err error) bool {
	return errors.Is(err, repository.ErrDamaged) || errors.Is(err, repository.ErrRefused)
}

func (p *pass) policy() repository.Policy {
	policy := repository.Policy{KeepDays: p.c.Spec.Data.Days(), Full: p.memory.full && !p.memory.overQuota}
	source, _ := v1alpha1.ParseFrom(p.newFrom()) // The server has validated the value.
	if pending, err := p.snapshots.Find(source.ID); err == nil {
		policy.Keep = append(policy.Keep, pending.ID)
	}
	if full := compute.LastFullBackup(p.data().Backups, p.c.Spec.Data, p.Clock.Now()); full != nil {
		s, _ := p.snapshots.Find(full.ID) // The status was derived from this list.
		policy.Keep = append(policy.Keep, s.ID)
	}
	return policy
}

// dropDamaged deletes the backups that lack data if the current request says so. It follows that request's backup, which
// has repaired all that the guest can repair.
func (p *pass) dropDamaged(ctx context.Context) error {
	if token := compute.PendingBackup(p.c); token == "" || token != p.c.Annotations[model.AnnotationDropDamagedBackups] {
		return nil
	}
	if p.c.Spec.Backup.Paused || len(p.others()) > 0 {
		return problemf(v1alpha1.ReasonRepositoryDamaged, "no backup is deleted during a move, a restore or a hold; repeat the command afterward")
	}
	if err := p.confirm(ctx); err != nil {
		return err
	}
	policy := p.policy()
	policy.DropDamaged = true
	if err := errors.Join(p.repo.Prune(ctx, policy), p.list(ctx)); err != nil {
		if full := compute.LastFullBackup(p.data().Backups, p.c.Spec.Data, p.Clock.Now()); full != nil && errors.Is(err, repository.ErrDamaged) {
			return problemf(v1alpha1.ReasonRepositoryDamaged, "%v; this command never drops the last full backup: %s", err, full)
		}
		return err
	}
	if err := p.repo.Check(ctx); err != nil {
		return err
	}
	p.reportIntact()
	return nil
}

// reportIntact ends the report of damage after a check has passed.
func (p *pass) reportIntact() {
	m := p.memory
	if m.afterCheck != "" && compute.Reason(p.c, v1alpha1.ConditionBackedUp) == v1alpha1.ReasonRepositoryDamaged {
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionTrue, v1alpha1.ReasonBackedUp, m.afterCheck)
	}
	m.damage, m.unmarked, m.afterCheck = "", false, ""
}
