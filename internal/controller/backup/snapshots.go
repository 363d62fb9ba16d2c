package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A full list in the status has the newest backups, then some manual and final ones, and then the last
// backup of each day.
const listedRecent, listedManual = 12, 20

// opener is repository.Open or repository.Init.
type opener func(context.Context, storage.Backend, []string, repository.Options) (*repository.Repository, error)

// openNamed opens a repository in the contract's location.
func (p *pass) openNamed(ctx context.Context, name string, open opener) (*repository.Repository, error) {
	if err := v1alpha1.CheckBackupRepository(name); err != nil {
		return nil, fmt.Errorf("%w: the repository %.100q %w", storage.ErrInvalidLocation, name, err)
	}
	a, err := p.locate(ctx)
	if err != nil {
		return nil, err
	}
	repo, err := open(ctx, storage.Sub(a.location, name), a.passwords, repository.Options{Clock: p.Clock, KeyCost: p.KeyCost, Cache: p.cache()})
	if err == nil && name == p.c.Spec.Backup.Repository {
		p.memory.lastAccess = a
	}
	return repo, err
}

// open reads the snapshots of the contract's repository into the pass and its status.
func (p *pass) open(ctx context.Context) error {
	repo, err := p.openNamed(ctx, p.c.Spec.Backup.Repository, repository.Open)
	if errors.Is(err, repository.ErrNotFound) {
		return nil
	}
	if err == nil {
		p.repo = repo
		err = p.list(ctx)
	}
	if errors.Is(err, repository.ErrDamaged) {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return err
}

// create creates the repository if it does not exist. Only a task that is about to write calls it, so
// that a wrong location stays empty.
func (p *pass) create(ctx context.Context) (err error) {
	if p.repo == nil {
		p.repo, err = p.openNamed(ctx, p.c.Spec.Backup.Repository, repository.Init)
	}
	return err
}

// list reads the snapshots again. It leaves out the copies from other contracts, because a copy
// becomes a backup of this contract only through a claim.
func (p *pass) list(ctx context.Context) error {
	read := p.repo.Snapshots
	if p.task == taskRestore {
		read = p.repo.SnapshotsAndIndex
	}
	all, err := read(ctx)
	if err != nil {
		return err
	}
	p.snapshots = slices.DeleteFunc(slices.Clone(all), func(s repository.Snapshot) bool { return !s.CopyOf.IsZero() })
	p.recordSnapshots()
	return nil
}

// added records a snapshot that the pass has written.
func (p *pass) added(s repository.Snapshot) {
	if len(p.snapshots) > 0 && day(p.snapshots[0].Time) != day(s.Time) {
		p.memory.maintenanceOwed = true
	}
	p.memory.outdatedAt = time.Time{}
	p.snapshots = slices.Insert(p.snapshots, 0, s)
	p.memory.backedUpAt, p.memory.repairOwed, p.memory.full, p.memory.sizeBefore = p.began, false, false, 0
	p.recordSnapshots()
}

// recordSnapshots derives the status from the snapshots. If the repository is empty, the status keeps
// its list, which is the evidence that the storage is wrong.
func (p *pass) recordSnapshots() {
	if len(p.snapshots) == 0 {
		return
	}
	data := p.data()
	data.Backups, data.AppliedFrom = listed(p.snapshots), p.snapshots.AppliedFrom()
	if p.owns() {
		data.Generation = p.snapshots.Generation()
	}
}

// owns reports whether the guest has the repository's highest generation.
func (p *pass) owns() bool {
	return compute.HasGuest(p.c) && p.snapshots.Generation() > 0 && p.snapshots[0].AuthorizedKey == p.c.Status.Attempt.AuthorizedKey
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// listed returns the backups for the status, newest first.
func listed(snapshots repository.Snapshots) []v1alpha1.Backup {
	chosen := map[int]bool{}
	choose := func(limit int, wanted func(i int) bool) {
		for i := range snapshots {
			if limit > 0 && len(chosen) < v1alpha1.MaxListedBackups && !chosen[i] && wanted(i) {
				chosen[i] = true
				limit--
			}
		}
	}
	every := func(int) bool { return true }
	choose(listedRecent, every)
	choose(1, func(i int) bool { return compute.Shrank(snapshots[i].Size, snapshots[0].Size) })
	choose(listedManual, func(i int) bool {
		return snapshots[i].Kind == repository.Manual || snapshots[i].Kind == repository.Final
	})
	choose(len(snapshots), func(i int) bool { return day(snapshots[i].Time) != day(snapshots[i-1].Time) })
	choose(len(snapshots), every)
	var backups []v1alpha1.Backup
	for i, s := range snapshots {
		if chosen[i] {
			backups = append(backups, v1alpha1.Backup{
				ID: s.ID.String(), Time: metav1.NewTime(s.Time).Rfc3339Copy(), Size: s.Size, Kind: v1alpha1.BackupKind(s.Kind), Generation: s.Generation, Inconsistent: s.Inconsistent,
			})
		}
	}
	return backups
}

// newFrom returns the value of data.from, or "" if that value has been applied.
func (p *pass) newFrom() string {
	from := p.c.Spec.Data.From
	if p.c.Spec.Backup.FromApplied || slices.Contains(compute.Data(p.c).AppliedFrom, p.c.Spec.Data.RestoreKey()) {
		return ""
	}
	return from
}

// restoreKeys returns the values with which a repository records that data.from has been applied. It
// includes the value without the token, so that removing the token restores nothing.
func restoreKeys(d *v1alpha1.ContractData) []string {
	return slices.Compact([]string{d.From, d.RestoreKey()})
}

// checkEmpty returns nil if a guest may claim the empty repository. An empty repository can also mean
// that the location is wrong, so there must be no evidence of earlier backups.
func (p *pass) checkEmpty(ctx context.Context) error {
	a := p.c.Status.Attempt
	switch {
	case p.newFrom() == v1alpha1.FromNone:
		return nil
	case p.c.Spec.Backup.Latest != "" || len(compute.Data(p.c).Backups) > 0:
		return p.repositoryMissing("had backups")
	}
	// A deployment that was created again remembers no backups, but the other guests do.
	if p.c.Spec.Backup.SecretRef == nil && p.DirectoryEmptied != nil {
		emptied, err := p.DirectoryEmptied(ctx, p.key.Workspace)
		if err != nil {
			return fmt.Errorf("%w: %w", storage.ErrUnavailable, err)
		}
		if emptied {
			return p.repositoryMissing("may have had backups, and other guests had some")
		}
	}
	// The awards of a private deployment do not name a deployment that was created again.
	if subject := recovery.SubjectOf(p.c); subject != nil && subject.Record == "" && p.c.Spec.Backup.SecretRef == nil && p.DirectoryLost != nil {
		lost, err := p.DirectoryLost(ctx, p.key.Workspace)
		if err != nil {
			return fmt.Errorf("%w: %w", storage.ErrUnavailable, err)
		}
		if lost {
			return p.repositoryMissing("may have had backups in the installation whose recovery key you imported")
		}
	}
	if a == nil || a.Subject == nil {
		return nil // Without an attempt, the account is unknown. The check is repeated before the claim.
	}
	holder, err := p.API.Holder(ctx, p.key.Workspace, a.Repo)
	if err != nil {
		return fmt.Errorf("read AtprotoRepo %q: %w", a.Repo, err)
	}
	evidence, err := p.API.Evidence(ctx, p.key.Workspace, a.Repo, recovery.Query{Record: a.Subject.Record, Contract: a.Subject.Contract})
	if err != nil {
		return fmt.Errorf("cannot tell whether the contract had backups, because the account of AtprotoRepo %q cannot be read: %w", a.Repo, err)
	}
	if slices.ContainsFunc(evidence.Awards, func(award recovery.Award) bool { return award.Bidder != "" && award.Holder != holder }) {
		return p.repositoryMissing("had a guest in another installation and may have had backups")
	}
	return nil
}

// A choice is the data that a new guest receives.
type choice struct {
	// snapshot is nil if the guest starts empty.
	snapshot *repository.Snapshot
	// source is set if the snapshot is in the repository of another contract.
	source *repository.Repository
	// from is the value of data.from that the choice applies, or "".
	from string
	// skipped is the newest backup if it was passed over because it is inconsistent.
	skipped *repository.Snapshot
}

// id returns the value of the choice in the status.
func (c choice) id() string {
	if c.snapshot == nil {
		return v1alpha1.FromNone
	}
	return c.snapshot.ID.String()
}

// resolve finds the backup that a value of data.from names.
func (p *pass) resolve(ctx context.Context, from string) (choice, error) {
	found := choice{from: from}
	source, err := v1alpha1.ParseFrom(from)
	if err != nil || source.None {
		return found, err
	}
	name, snapshots := p.c.Spec.Backup.Repository, p.snapshots
	if source.Repository != "" && source.Repository != name {
		name, snapshots = source.Repository, nil
		found.source, err = p.openNamed(ctx, name, repository.Open)
		if err == nil {
			snapshots, err = found.source.Snapshots(ctx)
		}
		if errors.Is(err, repository.ErrWrongPassword) {
			return found, problemf(v1alpha1.ReasonWrongPassword, "data.from names %s, whose backups have another password; give both contracts the same secretRef in spec.backups", name)
		}
		if err != nil && !errors.Is(err, repository.ErrNotFound) {
			return found, err
		}
	}
	snapshot, err := snapshots.Find(source.ID)
	if p.data().MissingFrom = ""; err != nil {
		p.data().MissingFrom = from
	}
	switch {
	case errors.Is(err, repository.ErrAmbiguousID):
		return found, problemf(v1alpha1.ReasonBackupNotFound, "data.from is %s, which matches several backups of %s; use more digits of the ID", from, name)
	case err != nil:
		return found, problemf(v1alpha1.ReasonBackupNotFound, "data.from is %s, but %s has no such backup in the location of this contract; `kubectl infra backups` lists the IDs", from, name)
	}
	found.snapshot = &snapshot
	return found, nil
}

// checkFrom updates status.data.pendingFrom and the condition Restored for a guest that holds data. A
// wrong data.from does not affect the guest's backups.
func (p *pass) checkFrom(ctx context.Context) {
	data, from := p.data(), p.newFrom()
	if data.PendingFrom != from {
		data.PendingFrom = ""
	}
	if from != "" {
		if _, err := p.resolve(ctx, from); err != nil {
			if ctx.Err() != nil {
				return
			}
			why := explain(p.c, err, v1alpha1.ReasonRestoreFailed)
			if why.reason == v1alpha1.ReasonBackupNotFound {
				data.PendingFrom = ""
			}
			p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, why.reason, why.message)
			return
		}
		if len(p.snapshots) > 0 { // The guest itself applies the value none to an empty repository.
			data.PendingFrom = from
		}
	}
	p.reportRestored()
}
