package repository

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// minArchivedSize is the size below which a lifecycle rule of S3 archives no file by default.
const minArchivedSize = 128 << 10

// markRefused makes the following checks read a pack again, and returns ErrRefused with the cause.
func (r *Repository) markRefused(ctx context.Context, id format.ID, cause error) error {
	if ctx.Err() != nil {
		return cause
	}
	_ = r.backend.Save(ctx, fileName(refusedDir, id), nil) // Without the mark, Check finds the pack when it is due.
	return fmt.Errorf("%w: %s: %w", ErrRefused, fileName(dataDir, id), cause)
}

// recheckRefused reads the packs that an earlier check could not read, and removes their marks.
func (r *Repository) recheckRefused(ctx context.Context) error {
	marks, err := r.list(ctx, refusedDir)
	if err != nil {
		return err
	}
	for _, id := range sortedIDs(marks) {
		if p := r.index.packs[id]; p != nil && !p.unusable {
			if err := r.checkPacks(ctx, []*pack{p}); err != nil {
				return err
			}
		}
		if err := r.backend.Remove(ctx, fileName(refusedDir, id)); err != nil {
			return err
		}
	}
	return nil
}

// probeOldest reads one byte of the pack that a lifecycle rule would archive first. In a small repository, weeks can
// pass until an archived pack is due.
func (r *Repository) probeOldest(ctx context.Context) error {
	files, err := r.list(ctx, dataDir)
	if err != nil {
		return err
	}
	var oldest format.ID
	for _, id := range sortedIDs(r.index.packs) {
		if r.index.packs[id].unusable || files[id].Size < minArchivedSize {
			continue
		}
		if oldest.IsZero() || files[id].ModTime.Before(files[oldest].ModTime) {
			oldest = id
		}
	}
	if oldest.IsZero() {
		return nil
	}
	_, err = r.backend.Load(ctx, fileName(dataDir, oldest), 0, 1)
	if isRefusal(err) {
		return r.markRefused(ctx, oldest, err)
	}
	return nil
}

// isRefusal reports whether a read has failed without showing that the file is lost.
func isRefusal(err error) bool {
	return err != nil && !errors.Is(err, storage.ErrNotFound) && !errors.Is(err, storage.ErrUnreadable)
}
