package repository

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// checkDays is the number of days in which Check rereads every pack once.
const checkDays = 30

// concurrentChecks leaves most of the memory budget to the operations for which a user waits.
const concurrentChecks = 8

// Check rereads the index, the snapshots and today's thirtieth of the packs, and verifies that all packs exist. It marks
// damaged packs, so that the next backup saves their blobs again, and removes no backup. It returns ErrDamaged until Prune
// has repaired the damage, ErrRefused until the storage returns a pack that it has refused, and ErrLocked during pruning.
func (r *Repository) Check(ctx context.Context) error {
	w, err := r.begin(ctx, checkLock, 0)
	if err != nil {
		return err
	}
	defer func() { _ = w.Close(ctx) }()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.recheckRefused(ctx); err != nil {
		return err
	}
	if err := r.probeOldest(ctx); err != nil {
		return err
	}
	today := r.clock.Now().Unix() / int64(day.Seconds())
	var due []*pack
	for id, p := range r.index.packs {
		if !p.unusable && (int64(binary.BigEndian.Uint32(id[:]))-today)%checkDays == 0 {
			due = append(due, p)
		}
	}
	if err := r.checkPacks(ctx, due); err != nil {
		return err
	}
	var damaged []string
	for _, id := range sortedIDs(r.index.packs) {
		if r.index.packs[id].unusable {
			damaged = append(damaged, fileName(dataDir, id))
		}
	}
	for _, id := range r.index.broken {
		damaged = append(damaged, fileName(indexDir, id))
	}
	if _, err := r.loadSnapshots(ctx); err != nil {
		return err
	}
	switch {
	case len(r.brokenSnapshots) > 0:
		return brokenSnapshot(r.brokenSnapshots[0])
	case len(r.brokenKeys) > 0:
		return fmt.Errorf("%w: the file %s is corrupt, which can stop restic; delete it, because another key opens the repository",
			ErrDamaged, fileName(keysDir, r.brokenKeys[0]))
	case len(damaged) == 1:
		return fmt.Errorf("%w: the file %s is missing or corrupt", ErrDamaged, damaged[0])
	case len(damaged) > 1:
		return fmt.Errorf("%w: %d files are missing or corrupt, including %s", ErrDamaged, len(damaged), damaged[0])
	}
	return nil
}

// NeedsCheck reports whether an operation has worked around a missing or corrupt file. Restic can fail on such a file, so
// Check and Prune should follow.
func (r *Repository) NeedsCheck() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.index.packs {
		if p.unusable {
			return true
		}
	}
	return len(r.index.broken)+len(r.brokenSnapshots)+len(r.brokenKeys) > 0
}

// checkPacks marks the packs that are corrupt, and stops at one that is refused.
func (r *Repository) checkPacks(ctx context.Context, packs []*pack) error {
	var marking sync.Mutex
	for part := range slices.Chunk(packs, concurrentChecks) {
		err := forEach(ctx, part, (*pack).size, func(ctx context.Context, i int) error {
			if err := r.checkPack(ctx, part[i]); !errors.Is(err, ErrDamaged) {
				return err
			}
			marking.Lock()
			defer marking.Unlock()
			return r.markDamaged(ctx, part[i])
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkPack returns ErrDamaged if two reads both fail to match a pack's hash. The hash covers every blob and the header.
func (r *Repository) checkPack(ctx context.Context, p *pack) error {
	for range 2 {
		hash := sha256.New()
		for offset, size := int64(0), p.size(); offset < size; offset += 2 * packSize {
			data, err := r.backend.Load(ctx, fileName(dataDir, p.id), offset, 2*packSize)
			if isRefusal(err) {
				return r.markRefused(ctx, p.id, err)
			}
			hash.Write(data)
		}
		if format.ID(hash.Sum(nil)) == p.id {
			return nil
		}
	}
	return ErrDamaged
}
