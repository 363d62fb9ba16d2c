package repository

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

const (
	// maxBlobs limits the memory of the index, which requires about 130 bytes for each blob.
	maxBlobs = 5_000_000
	// maxUnindexedPacks limits the written packs that a crash loses. Each index file costs a later operation one request.
	maxUnindexedPacks = 64
)

// Writer adds blobs and snapshots to a repository, under a lock. It is safe for concurrent use.
type Writer struct {
	repo *Repository
	lock *lock
	// size includes the buffers. A maxSize of 0 means no limit.
	size, maxSize int64
	// buffers has one element for each blob type, because a pack must not mix chunks and trees.
	buffers [2]packBuffer
	// uploads has the oldest upload first, and buffered contains the blobs of both the buffers and the uploads.
	uploads  []*upload
	buffered map[handle]bufferedBlob
	// slow is true if the last upload has taken at least slowUpload.
	slow bool
	// unindexed contains the written packs that no index file lists yet, and indexed counts the other written packs.
	unindexed *index
	indexed   int
	batch     *batch
	// compacts means that a snapshot was committed for which no guest waits, so Close can take time to compact the index.
	compacts bool
	// err is the first failure to write, or errClosed. The Writer accepts no blob afterwards.
	err error
}

type bufferedBlob struct {
	entry
	// upload is nil while the blob is in a buffer.
	upload *upload
}

// Begin starts a backup. SaveBlob refuses to grow the repository beyond maxSize bytes, unless maxSize is 0. Begin returns
// ErrLocked while restic holds an exclusive lock. The caller must call Close.
func (r *Repository) Begin(ctx context.Context, maxSize int64) (*Writer, error) {
	return r.begin(ctx, backupLock, maxSize)
}

func (r *Repository) begin(ctx context.Context, mode lockMode, maxSize int64) (*Writer, error) {
	if err := r.checkIdentity(ctx); err != nil {
		return nil, err
	}
	l, err := r.acquire(ctx, mode)
	if err != nil {
		return nil, err
	}
	w := &Writer{repo: r, lock: l, maxSize: maxSize, buffered: map[handle]bufferedBlob{}, unindexed: newIndex(), batch: &batch{}}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads = readCache{}
	if mode != backupLock {
		// Maintenance must see the stored files, which can have been damaged since they were cached.
		r.index, r.snapshots = newIndex(), nil
	}
	if err = r.survey(ctx); err == nil && l.overrode {
		err = w.mergeIndex(ctx, sortedIDs(r.index.files), nil)
	}
	if err != nil {
		return nil, errors.Join(err, l.release(ctx))
	}
	for _, size := range r.packSizes {
		w.size += size
	}
	return w, nil
}

// Close stores the buffered blobs, so that a retry can skip them, and releases the lock. It works even if ctx is canceled.
// An error does not affect a committed snapshot. Further calls do nothing.
func (w *Writer) Close(ctx context.Context) error {
	w.repo.mu.Lock()
	defer w.repo.mu.Unlock()
	if errors.Is(w.err, errClosed) {
		return nil
	}
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	// The written packs are indexed first, because writing the buffers can fail or take too long.
	_ = w.awaitUploads(cleanup, len(w.uploads)) // A failure only leaves more for the next backup to send.
	err := w.indexPacks(cleanup)
	if err == nil && w.err == nil {
		if err = w.flush(cleanup); err == nil && w.compacts {
			err = w.compactIndex(ctx)
		}
	}
	if err == nil {
		err = w.removeBrokenIndex(cleanup)
	}
	w.fail(errClosed)
	w.unindexed = newIndex()
	w.repo.reads = readCache{}
	return errors.Join(err, w.lock.release(ctx))
}

// fail ends the uploads, and discards the buffers.
func (w *Writer) fail(err error) {
	w.abortUploads()
	w.err, w.buffers, w.buffered, w.batch = err, [2]packBuffer{}, nil, &batch{}
}

// Has reports whether a blob is stored or buffered. A blob in a missing or damaged pack counts as absent.
func (w *Writer) Has(typ format.BlobType, id format.ID) bool {
	_, ok := w.BlobSize(typ, id)
	return ok
}

// BlobSize returns the size of a blob's plaintext, and the result of Has.
func (w *Writer) BlobSize(typ format.BlobType, id format.ID) (int, bool) {
	w.repo.mu.Lock()
	defer w.repo.mu.Unlock()
	return w.blobSize(handle{id, typ})
}

func (w *Writer) blobSize(h handle) (int, bool) {
	if e, ok := w.buffered[h]; ok {
		return e.plaintextSize(), true
	}
	for _, x := range []*index{w.repo.index, w.unindexed} {
		if l, ok := x.usable(h); ok {
			return l.entry().plaintextSize(), true
		}
	}
	return 0, false
}

// SaveBlob adds a blob unless the repository has it, and returns its ID. It does not retain data. It returns ErrFull at the
// size limit.
func (w *Writer) SaveBlob(ctx context.Context, typ format.BlobType, data []byte) (format.ID, error) {
	h := handle{format.Hash(data), typ}
	if typ > format.TreeBlob || len(data) > format.MaxTreeSize {
		return h.id, fmt.Errorf("%w: a blob has type %d and %d bytes", format.ErrInvalid, typ, len(data))
	}
	w.repo.mu.Lock()
	defer w.repo.mu.Unlock()
	if _, ok := w.blobSize(h); ok {
		return h.id, w.err
	}
	return h.id, w.add(ctx, h, data)
}

// add buffers a blob, even if the repository has another copy.
func (w *Writer) add(ctx context.Context, h handle, data []byte) error {
	if w.err != nil {
		return w.err
	}
	b := &w.buffers[h.typ]
	e := entry{handle: h, offset: uint32(len(b.data))}
	if compressed := encoder().EncodeAll(data, make([]byte, 0, len(data)+64)); len(compressed) < len(data) {
		e.uncompressed, data = uint32(len(data)), compressed
	}
	e.length = uint32(len(data) + sealOverhead)
	// The size assumes that the blob starts a new pack, so the limit is never exceeded.
	size := (&pack{entries: []entry{e}}).size()
	if w.maxSize > 0 && w.size+size > w.maxSize {
		return fmt.Errorf("%w: it has reached its limit of %d bytes", ErrFull, w.maxSize)
	}
	if w.lock.mode == backupLock && len(w.repo.index.blobs) >= maxBlobs {
		return fmt.Errorf("%w: it has reached the limit of %d chunks and directories", ErrFull, maxBlobs)
	}
	w.size += size
	b.data, b.entries, w.buffered[h] = w.repo.key.seal(b.data, data), append(b.entries, e), bufferedBlob{entry: e}
	if !b.full() {
		return nil
	}
	if err := w.startUpload(ctx, b); err != nil {
		return err
	}
	b.data = make([]byte, 0, packSize+2*format.ChunkSize)
	// The concurrency starts at one, so that a link which often breaks still completes some packs.
	if err := w.awaitUploads(ctx, min(2*w.indexed, maxUploads)); err != nil {
		return err
	}
	// The interval doubles up to its limit, so a crash loses at most half of the written packs, and the running uploads.
	if len(w.unindexed.packs) >= min(w.indexed, maxUnindexedPacks) {
		return w.indexPacks(ctx)
	}
	return nil
}

func (w *Writer) indexPacks(ctx context.Context) error {
	var packs []*pack
	for _, id := range sortedIDs(w.unindexed.packs) {
		packs = append(packs, w.unindexed.packs[id])
	}
	if err := w.saveIndex(ctx, packs); err != nil {
		w.fail(err)
		return err
	}
	w.unindexed, w.indexed = newIndex(), w.indexed+len(packs)
	return nil
}

// flush writes the buffers and the index.
func (w *Writer) flush(ctx context.Context) error {
	if w.err != nil {
		return w.err
	}
	for i := range w.buffers {
		if err := w.startUpload(ctx, &w.buffers[i]); err != nil {
			return err
		}
	}
	if err := w.awaitUploads(ctx, 0); err != nil {
		return err
	}
	if err := w.indexPacks(ctx); err != nil {
		return err
	}
	w.batch.stored, w.batch = true, &batch{}
	return nil
}

// LoadBlob is like Repository.LoadBlob, but also finds buffered blobs.
func (w *Writer) LoadBlob(ctx context.Context, typ format.BlobType, id format.ID) ([]byte, error) {
	w.repo.mu.Lock()
	defer w.repo.mu.Unlock()
	if e, ok := w.buffered[handle{id, typ}]; ok {
		data := w.buffers[typ].data
		if e.upload != nil {
			data = e.upload.data
		}
		return w.repo.key.openBlob(e.entry, data[e.offset:e.end()])
	}
	if l, ok := w.unindexed.usable(handle{id, typ}); ok {
		return w.repo.loadCopy(ctx, l)
	}
	return w.repo.loadBlob(ctx, handle{id, typ})
}

// remove removes files concurrently, and verifies the lock before each removal.
func (w *Writer) remove(ctx context.Context, dir string, ids []format.ID) error {
	return forEach(ctx, ids, nil, func(ctx context.Context, i int) error {
		if err := w.lock.verify(ctx); err != nil {
			return err
		}
		return w.repo.backend.Remove(ctx, fileName(dir, ids[i]))
	})
}
