package repository

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// readCache serves the reads of one operation. Snapshots, Begin and Close reset it.
type readCache struct {
	// windows are the most recently used parts of packs, with the latest first.
	windows []window
	// expected is a stack of the packs that the operation will probably read, and isExpected contains the same packs.
	expected   []*pack
	isExpected map[*pack]bool
	// refreshed means that the index was read again after a blob was not found.
	refreshed bool
	// unindexed contains the packs that no index file lists. It is nil until a blob is not found in the refreshed index.
	unindexed *index
}

// LoadBlob returns the verified plaintext of a blob, or ErrDamaged if the repository has no intact copy.
func (r *Repository) LoadBlob(ctx context.Context, typ format.BlobType, id format.ID) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.loadBlob(ctx, handle{id, typ})
}

// loadBlob tries each known copy. It then searches the current index, and finally the packs that the index lacks.
func (r *Repository) loadBlob(ctx context.Context, h handle) ([]byte, error) {
	for range 10 {
		copies := r.index.copies(h)
		if l, ok := r.index.usable(h); ok && l != copies[0] {
			copies = slices.Insert(copies, 0, l)
		}
		if r.reads.unindexed != nil {
			copies = append(copies, r.reads.unindexed.copies(h)...)
		}
		for _, l := range copies {
			if data, err := r.loadCopy(ctx, l); !errors.Is(err, ErrDamaged) {
				return data, err
			}
		}
		var err error
		switch {
		case !r.reads.refreshed:
			err = r.refreshIndex(ctx)
			r.reads.refreshed = err == nil
		case r.reads.unindexed == nil:
			err = r.findUnindexed(ctx)
		default:
			return nil, fmt.Errorf("%w: %s blob %s is missing or corrupt", ErrDamaged, h.typ, h.id.Short())
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w: its packs keep changing", ErrLocked)
}

func (r *Repository) loadCopy(ctx context.Context, l location) ([]byte, error) {
	// A second read distinguishes a damaged file from a damaged transfer.
	for range 2 {
		sealed, err := r.readRange(ctx, l)
		if errors.Is(err, storage.ErrNotFound) {
			if !l.pack.unusable {
				// Pruning can have moved the blob.
				r.reads = readCache{}
			}
			r.index.setUnusable(l.pack, true)
			return nil, ErrDamaged
		}
		if err != nil && !errors.Is(err, storage.ErrUnreadable) {
			return nil, err
		}
		if data, err := r.key.openBlob(l.entry(), sealed); err == nil {
			return data, nil
		}
		r.reads.windows = nil
	}
	// The storage can be read-only. Check finds the pack again in that case.
	_ = r.markDamaged(ctx, l.pack)
	return nil, ErrDamaged
}

func (r *Repository) markDamaged(ctx context.Context, p *pack) error {
	r.index.setUnusable(p, true)
	if r.marked[p.id] {
		return nil
	}
	r.marked[p.id] = true
	return r.backend.Save(ctx, fileName(damagedDir, p.id), nil)
}

// findUnindexed reads the headers of the packs that the index lacks. Such a pack can be removed at any time, so a backup
// never refers to it.
func (r *Repository) findUnindexed(ctx context.Context) error {
	if err := errors.Join(r.checkIdentity(ctx), r.survey(ctx)); err != nil {
		return err
	}
	var packs []*pack
	for _, id := range sortedIDs(r.packSizes) {
		if r.index.packs[id] == nil {
			packs = append(packs, &pack{id: id, unusable: true})
		}
	}
	err := forEach(ctx, packs, func(p *pack) int64 { return r.packSizes[p.id] }, func(ctx context.Context, i int) (err error) {
		p := packs[i]
		p.entries, err = r.loadHeader(ctx, p.id, r.packSizes[p.id])
		if errors.Is(err, errHeader) || errors.Is(err, storage.ErrUnreadable) || errors.Is(err, storage.ErrNotFound) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	r.reads.unindexed = newIndex()
	for _, p := range packs {
		r.reads.unindexed.addPack(p)
	}
	return nil
}

func (r *Repository) loadHeader(ctx context.Context, id format.ID, size int64) ([]entry, error) {
	if size < lengthSize {
		return nil, errHeader
	}
	trailer, err := r.backend.Load(ctx, fileName(dataDir, id), size-lengthSize, lengthSize)
	if err != nil {
		return nil, err
	}
	if len(trailer) != lengthSize {
		return nil, errHeader
	}
	length := int64(binary.LittleEndian.Uint32(trailer))
	if length < sealOverhead || length > min(size-lengthSize, maxFileSize) {
		return nil, errHeader
	}
	sealed, err := r.backend.Load(ctx, fileName(dataDir, id), size-lengthSize-length, length)
	if err != nil {
		return nil, err
	}
	header, err := r.key.open(sealed)
	if err != nil {
		return nil, errHeader
	}
	return decodeHeader(header)
}
