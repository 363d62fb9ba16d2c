package repository

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// maxUnusedPercent is the share of a pack that can be unused before pruning rewrites the pack.
	maxUnusedPercent = 20
	// Pruning merges the packs below smallPackSize once there are minSmallPacks of them.
	smallPackSize = packSize / 4
	minSmallPacks = 16
	// maxRoundSize limits the bytes that pruning copies before it removes the originals.
	maxRoundSize = 256 << 20
)

// Prune removes the expired snapshots and the data that no snapshot uses, and repairs what it can. It returns ErrLocked if
// another process uses the repository, or if a backup interrupts it. It returns ErrDamaged if a kept snapshot lacks data.
// While a snapshot or a tree is unreadable, Prune cannot know which data is in use, and removes none.
func (r *Repository) Prune(ctx context.Context, policy Policy) error {
	w, err := r.begin(ctx, pruneLock, 0)
	if err != nil {
		return err
	}
	p := &pruner{Writer: w, full: policy.Full, used: map[handle]bool{}, damagedTrees: map[format.ID]bool{}}
	return errors.Join(p.run(ctx, policy), w.Close(ctx))
}

type pruner struct {
	*Writer
	// full means that the storage may have space for only one more index file.
	full bool
	// used contains the blobs of the kept snapshots.
	used map[handle]bool
	// damagedTrees contains the trees that lack a blob, and blind means that a tree is unreadable.
	damagedTrees map[format.ID]bool
	blind        bool
}

func (p *pruner) run(ctx context.Context, policy Policy) error {
	r := p.repo
	list, err := r.Snapshots(ctx)
	if err != nil {
		return err
	}
	var expired []format.ID
	for _, s := range Expired(list, policy, r.clock.Now()) {
		expired = append(expired, s.ID)
	}
	if err := p.remove(ctx, snapshotsDir, expired); err != nil {
		return err
	}
	kept := slices.DeleteFunc(list, func(s Snapshot) bool { return slices.Contains(expired, s.ID) })
	var roots, damaged []format.ID
	for _, s := range kept {
		roots = append(roots, s.Tree)
	}
	r.ExpectTrees(roots)
	for _, s := range kept {
		if err := p.markUsed(ctx, s.Tree, 0); err != nil {
			return err
		}
		if p.damagedTrees[s.Tree] {
			damaged = append(damaged, s.ID)
		}
	}
	if policy.DropDamaged && len(damaged) > 0 && damaged[0] != kept[0].ID {
		return p.dropDamaged(ctx, damaged, policy)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := p.flush(ctx); err != nil {
		return err
	}
	if len(r.brokenSnapshots) > 0 {
		return brokenSnapshot(r.brokenSnapshots[0])
	}
	if err := p.removeSecrets(ctx, kept); err != nil {
		return err
	}
	if !p.blind {
		if err := p.sweep(storage.WithReserve(ctx)); err != nil {
			return err
		}
	}
	if len(damaged) > 0 {
		return damagedSnapshots(damaged)
	}
	return nil
}

// damagedSnapshots names the snapshots that lack data, so that a user can decide whether to drop them. The newest is first.
func damagedSnapshots(ids []format.ID) error {
	const maxNamed = 20
	var names []string
	for _, id := range ids[:min(len(ids), maxNamed)] {
		names = append(names, id.Short())
	}
	if len(ids) > maxNamed {
		names = append(names, "and older ones")
	}
	return fmt.Errorf("%w: data is missing from %d of its backups: %s", ErrDamaged, len(ids), strings.Join(names, ", "))
}

// dropDamaged removes snapshots and starts over, because their blobs no longer count as used.
func (p *pruner) dropDamaged(ctx context.Context, damaged []format.ID, policy Policy) error {
	damaged = slices.DeleteFunc(damaged, func(id format.ID) bool { return slices.Contains(policy.Keep, id) })
	if err := p.remove(ctx, snapshotsDir, damaged); err != nil {
		return err
	}
	clear(p.used)
	clear(p.damagedTrees)
	p.blind, policy.DropDamaged = false, false
	return p.run(ctx, policy)
}

// markUsed records the blobs of a tree and its descendants. It saves a blob again if only an unusable pack contains it.
func (p *pruner) markUsed(ctx context.Context, id format.ID, depth int) error {
	if p.used[handle{id, format.TreeBlob}] {
		return nil
	}
	p.used[handle{id, format.TreeBlob}] = true
	subtrees, err := p.visitTree(ctx, id, depth, p.repo.LoadBlob, func(chunk handle) error {
		p.used[chunk] = true
		err := p.require(ctx, chunk, p.repo.LoadBlob)
		if errors.Is(err, ErrDamaged) {
			p.damagedTrees[id] = true
			return nil
		}
		return err
	})
	if errors.Is(err, ErrDamaged) {
		p.damagedTrees[id], p.blind = true, true
		return nil
	}
	if err != nil {
		return err
	}
	p.ExpectTrees(slices.DeleteFunc(slices.Clone(subtrees), func(id format.ID) bool { return p.used[handle{id, format.TreeBlob}] }))
	for _, subtree := range subtrees {
		if err := p.markUsed(ctx, subtree, depth+1); err != nil {
			return err
		}
		if p.damagedTrees[subtree] {
			p.damagedTrees[id] = true
		}
	}
	return nil
}

// sweep first removes the packs that are entirely unused, which frees space on a full disk. It then rewrites packs, and
// merges the index.
func (p *pruner) sweep(ctx context.Context) error {
	obsolete, sparse, err := p.plan(ctx)
	if err != nil {
		return err
	}
	if err := p.removePacks(ctx, obsolete); err != nil {
		return err
	}
	if err := p.rewrite(ctx, sparse); err != nil {
		return err
	}
	if x := p.repo.index; !p.full && len(x.files) > 1+len(x.blobs)/indexFileBlobs {
		return p.mergeIndex(ctx, sortedIDs(x.files), nil)
	}
	return nil
}

// rewrite copies the used blobs of packs in rounds, and removes the packs after each round. A round uses the space that the
// earlier rounds have freed, so the disk needs free space for only about two packs.
func (p *pruner) rewrite(ctx context.Context, sparse []sparsePack) error {
	var freed int64
	for len(sparse) > 0 {
		obsolete := map[format.ID]bool{}
		before, room := p.size, min(packSize+freed, maxRoundSize)
		for _, s := range slices.Backward(sparse) {
			p.repo.reads.expect(s.pack)
		}
		for len(sparse) > 0 && (len(obsolete) == 0 || p.size-before < room) {
			s := sparse[0]
			for _, h := range s.used {
				data, err := p.repo.loadBlob(ctx, h)
				if err != nil {
					return err
				}
				if err := p.add(ctx, h, data); err != nil {
					return err
				}
			}
			obsolete[s.id], sparse = true, sparse[1:]
			freed += p.repo.packSizes[s.id]
		}
		if err := p.flush(ctx); err != nil {
			return err
		}
		if err := p.removePacks(ctx, obsolete); err != nil {
			return err
		}
		freed -= p.size - before
	}
	return nil
}

// sparsePack is a pack to rewrite, with the blobs to keep.
type sparsePack struct {
	*pack
	used []handle
}

// plan returns the packs to remove and the packs to rewrite.
func (p *pruner) plan(ctx context.Context) (obsolete map[format.ID]bool, sparse []sparsePack, err error) {
	r := p.repo
	obsolete = map[format.ID]bool{}
	for id := range r.packSizes {
		if r.index.packs[id] == nil {
			obsolete[id] = true
		}
	}
	var small []sparsePack
	// In this order, a round of rewriting changes few index files.
	for _, candidate := range r.index.packsOf(sortedIDs(r.index.files), nil) {
		id := candidate.id
		used, unusedBytes, err := p.usage(ctx, candidate)
		switch size := candidate.size(); {
		case err != nil:
			return nil, nil, err
		case len(used) == 0:
			obsolete[id] = true
		case candidate.unusable:
			// The pack has the only copy of a blob, so it is kept in case its file is repaired.
		case unusedBytes*100 > size*maxUnusedPercent:
			sparse = append(sparse, sparsePack{candidate, used})
		case size < smallPackSize && len(candidate.entries) < maxPackBlobs/4:
			small = append(small, sparsePack{candidate, used})
		}
	}
	if len(small) >= minSmallPacks {
		sparse = append(sparse, small...)
	}
	return obsolete, sparse, nil
}

// usage returns the used blobs for which a pack is responsible, and the size of the pack's other blobs. A pack stays
// responsible for a duplicate unless the preferred copy passes verification.
func (p *pruner) usage(ctx context.Context, candidate *pack) (used []handle, unusedBytes int64, err error) {
	for n, e := range candidate.entries {
		needed := p.used[e.handle]
		if preferred, ok := p.repo.index.usable(e.handle); needed && ok && preferred != (location{candidate, n}) {
			_, err := p.repo.loadCopy(ctx, preferred)
			if err != nil && !errors.Is(err, ErrDamaged) {
				return nil, 0, err
			}
			needed = err != nil
		}
		if needed {
			used = append(used, e.handle)
		} else {
			unusedBytes += int64(e.length)
		}
	}
	return used, unusedBytes, nil
}

// removePacks replaces the index files that list obsolete packs, and then removes the packs.
func (p *pruner) removePacks(ctx context.Context, obsolete map[format.ID]bool) error {
	r := p.repo
	old := slices.Clone(r.index.broken)
	for _, id := range sortedIDs(r.index.files) {
		if slices.ContainsFunc(r.index.files[id], func(listed *pack) bool { return obsolete[listed.id] }) {
			old = append(old, id)
		}
	}
	for ; p.full && len(old) > 1; old = old[1:] {
		if err := p.mergeIndex(ctx, old[:1], obsolete); err != nil {
			return err
		}
	}
	if err := p.mergeIndex(ctx, old, obsolete); err != nil {
		return err
	}
	r.reads = readCache{}
	// A backup that has lost its lock can still have written one index file.
	for id := range obsolete {
		if r.index.packs[id] != nil {
			return fmt.Errorf("%w: another process changed the index during pruning", ErrLocked)
		}
	}
	if err := p.remove(ctx, dataDir, sortedIDs(obsolete)); err != nil {
		return err
	}
	stale := slices.DeleteFunc(sortedIDs(r.marked), func(id format.ID) bool { return r.index.packs[id] != nil })
	for _, id := range stale {
		delete(r.marked, id)
	}
	return p.remove(ctx, damagedDir, stale)
}
