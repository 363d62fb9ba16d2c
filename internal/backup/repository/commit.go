package repository

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// Snapshots reads the current list of snapshots. It omits an unreadable snapshot only if the storage wrote that file before
// the newest snapshot. Otherwise it returns ErrDamaged, because older data would pass for the newest backup.
func (r *Repository) Snapshots(ctx context.Context) (Snapshots, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads = readCache{}
	return r.loadSnapshots(ctx)
}

// SnapshotsAndIndex is like Snapshots, but meanwhile reads the index, which saves a restore two round trips.
func (r *Repository) SnapshotsAndIndex(ctx context.Context) (list Snapshots, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads = readCache{}
	err = together(
		func() (err error) { list, err = r.loadSnapshots(ctx); return err },
		func() error { return r.refreshIndex(ctx) },
	)
	return list, err
}

func (r *Repository) loadSnapshots(ctx context.Context) (list Snapshots, err error) {
	var files map[format.ID]storage.File
	read := func() (err error) {
		if files, err = r.list(ctx, snapshotsDir); err == nil {
			list, err = r.readSnapshots(ctx, files)
		}
		return err
	}
	err = together(func() error { return untilStable(read) }, func() error { return r.checkIdentity(ctx) })
	// A volume that was unmounted during the list must not yield a short list, so its check is repeated afterwards.
	if err == nil && !fromBucket(files) {
		err = r.checkIdentity(ctx)
	}
	if err != nil {
		return nil, err
	}
	return list, nil
}

func (r *Repository) readSnapshots(ctx context.Context, files map[format.ID]storage.File) (Snapshots, error) {
	decode := func(s storedSnapshot, id format.ID) (Snapshot, error) { return s.decode(id), nil }
	loaded, broken, err := loadListed(ctx, r, snapshotsDir, files, r.snapshots, decode)
	if err != nil {
		return nil, err
	}
	r.snapshots, r.brokenSnapshots = loaded, broken
	list := Snapshots(slices.Collect(maps.Values(loaded)))
	list.sort()
	for _, id := range broken {
		if len(list) == 0 || !files[id].ModTime.Before(files[list[0].ID].ModTime) {
			return nil, brokenSnapshot(id)
		}
	}
	return list, nil
}

// lockedSnapshots lists the snapshots, and meanwhile verifies the lock.
func (w *Writer) lockedSnapshots(ctx context.Context) (list Snapshots, err error) {
	err = together(
		func() error { return w.lock.verify(ctx) },
		func() (err error) { list, err = w.repo.loadSnapshots(ctx); return err },
	)
	return list, err
}

// Manifest returns the manifest of the newest listed snapshot that has one, or "".
func (r *Repository) Manifest(ctx context.Context, list Snapshots) (string, error) {
	i := slices.IndexFunc(list, func(s Snapshot) bool { return s.hasManifest })
	if i < 0 {
		return "", nil
	}
	var stored storedSnapshot
	err := r.loadJSON(ctx, snapshotsDir, list[i].ID, &stored)
	return stored.Manifest, err
}

func brokenSnapshot(id format.ID) error {
	return fmt.Errorf("%w: the file %s is unreadable; restore it, or delete it to give up that backup", ErrDamaged, fileName(snapshotsDir, id))
}

// Commit stores the buffered blobs and then the snapshot. It sets ID, Time and Sequence, and adds the values of AppliedFrom
// to those that the repository remembers. Generation and Kind are required.
//
// Commit returns ErrSuperseded if a higher generation exists, or if the generation belongs to another AuthorizedKey. It
// returns ErrDamaged if a blob of the tree is missing. After an outage, the snapshot can exist despite the error.
func (w *Writer) Commit(ctx context.Context, s Snapshot) (Snapshot, error) {
	if s.Generation < 1 || s.Kind == "" {
		return Snapshot{}, fmt.Errorf("%w: a snapshot has generation %d and kind %q", format.ErrInvalid, s.Generation, s.Kind)
	}
	return w.commit(ctx, s)
}

func (w *Writer) commit(ctx context.Context, s Snapshot) (Snapshot, error) {
	r := w.repo
	// The source is the repository itself, which can have intact blobs in damaged or unindexed packs.
	if err := w.completeTree(ctx, s.Tree, 0, r.LoadBlob); err != nil {
		// If the lock is lost, pruning has removed the missing blob, and the repository is not damaged.
		if lost := w.lock.verify(ctx); errors.Is(lost, errLockLost) {
			err = lost
		}
		return Snapshot{}, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := w.flush(ctx); err != nil {
		return Snapshot{}, err
	}
	list, err := w.lockedSnapshots(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	if newest := list.Newest(); newest != nil && s.Generation > 0 && s.Generation <= newest.Generation && compareOwners(&s, newest) != 0 {
		return Snapshot{}, superseded(s, list)
	}
	s.Time = r.clock.Now().UTC()
	stored := s.after(list).encode()
	id, err := r.saveJSON(ctx, snapshotsDir, stored)
	if err != nil {
		return Snapshot{}, err
	}
	s = stored.decode(id)
	r.snapshots[id] = s
	if err := w.confirm(ctx, s); err != nil {
		return Snapshot{}, err
	}
	w.compacts = s.Generation > 0 && (s.Kind == Scheduled || s.Kind == Manual)
	return s, nil
}

// after returns s as the successor of the listed snapshots.
func (s Snapshot) after(list Snapshots) Snapshot {
	s.Sequence = 1
	for i := range list {
		s.Sequence = max(s.Sequence, list[i].Sequence+1)
	}
	applied := list.AppliedFrom()
	for _, from := range s.AppliedFrom {
		if from != "" && !slices.Contains(applied, from) {
			applied = append(applied, from)
		}
	}
	s.AppliedFrom = applied[max(0, len(applied)-maxAppliedFrom):]
	return s
}

// confirm withdraws a new snapshot if the lock was lost, or if another guest claimed the repository during the write. If a
// crash prevents the withdrawal, the superseded snapshot still sorts below the other guest's claim.
func (w *Writer) confirm(ctx context.Context, s Snapshot) error {
	list, err := w.lockedSnapshots(ctx)
	if err == nil && s.Generation > 0 && len(list) > 0 && compareOwners(&s, list.Newest()) < 0 {
		err = superseded(s, list)
	}
	if errors.Is(err, errLockLost) || errors.Is(err, ErrSuperseded) {
		return errors.Join(err, w.repo.backend.Remove(ctx, fileName(snapshotsDir, s.ID)))
	}
	return err
}

func superseded(s Snapshot, list Snapshots) error {
	return fmt.Errorf("%w: this guest has generation %d, and another guest has claimed generation %d", ErrSuperseded, s.Generation, list.Generation())
}
