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

// These constants limit the parts of packs that are cached. Each incremental backup adds small packs to a later read.
const maxWindows, maxWindowBytes = 64, 4 * packSize

// readCache serves the reads of one operation. Snapshots, Begin and Close reset it.
type readCache struct {
	// windows are the most recently used parts of packs, with the latest first.
	windows []window
	// prefetched is the result of the last Prefetch.
	prefetched []window
	// refreshed means that the index was read again after a blob was not found.
	refreshed bool
	// unindexed contains the packs that no index file lists. It is nil until a blob is not found in the refreshed index.
	unindexed *index
}

type window struct {
	pack   format.ID
	offset int64
	data   []byte
}

// ciphertext returns nil unless the window contains the whole blob.
func (w window) ciphertext(l location) []byte {
	start, end := int64(l.entry().offset)-w.offset, l.entry().end()-w.offset
	if w.pack != l.pack.id || start < 0 || end > int64(len(w.data)) {
		return nil
	}
	return w.data[start:end]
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
		r.reads.windows, r.reads.prefetched = nil, nil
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

// readRange returns a blob's ciphertext. To save round trips, it reads all trees of a small pack at once, and reads ahead
// if the blob follows a cached window.
func (r *Repository) readRange(ctx context.Context, l location) ([]byte, error) {
	for _, w := range r.reads.prefetched {
		if sealed := w.ciphertext(l); sealed != nil {
			return sealed, nil
		}
	}
	e := l.entry()
	start, end := int64(e.offset), e.end()
	packEnd := l.pack.entries[len(l.pack.entries)-1].end()
	found := window{}
	others := make([]window, 1, len(r.reads.windows)+1)
	for _, w := range r.reads.windows {
		windowEnd := w.offset + int64(len(w.data))
		switch {
		case w.ciphertext(l) != nil:
			found = w
		case w.pack == l.pack.id && w.offset <= start && start <= windowEnd:
			end = max(e.end(), min(packEnd, start+packSize))
		default:
			others = append(others, w)
		}
	}
	if found.data == nil {
		var data []byte
		var err error
		if e.typ == format.TreeBlob && packEnd <= packSize+packSize/4 {
			start = 0
			data, err = r.loadFile(ctx, dataDir, l.pack.id, max(packEnd, l.pack.size()))
		} else {
			data, err = r.backend.Load(ctx, fileName(dataDir, l.pack.id), start, end-start)
		}
		if err != nil || start+int64(len(data)) < e.end() {
			return nil, err
		}
		found = window{pack: l.pack.id, offset: start, data: data}
	}
	others[0] = found
	kept := 0
	for size := 0; kept < min(len(others), maxWindows) && size < maxWindowBytes; kept++ {
		size += len(others[kept].data)
	}
	r.reads.windows = slices.Delete(others, kept, len(others))
	return found.ciphertext(l), nil
}

// findUnindexed reads the headers of the packs that the index lacks. Such a pack can be removed at any time, so a backup
// never refers to it.
func (r *Repository) findUnindexed(ctx context.Context) error {
	if err := errors.Join(r.checkIdentity(ctx), r.survey(ctx)); err != nil {
		return err
	}
	found := newIndex()
	for _, id := range sortedIDs(r.packSizes) {
		if r.index.packs[id] != nil {
			continue
		}
		entries, err := r.loadHeader(ctx, id, r.packSizes[id])
		if err != nil && !errors.Is(err, errHeader) && !errors.Is(err, storage.ErrUnreadable) && !errors.Is(err, storage.ErrNotFound) {
			return err
		}
		found.addPack(&pack{id: id, entries: entries, unusable: true})
	}
	r.reads.unindexed = found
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
