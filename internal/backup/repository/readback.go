package repository

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// ReadBack reads everything that a restore of a tree requires. It returns ErrDamaged if a part is
// missing or corrupt.
func (r *Repository) ReadBack(ctx context.Context, tree format.ID) error {
	seen := map[handle]bool{}
	readChunk := func(h handle) (err error) {
		if !seen[h] {
			seen[h] = true
			_, err = r.LoadBlob(ctx, h.typ, h.id)
		}
		return err
	}
	for pending := []format.ID{tree}; len(pending) > 0; pending = pending[1:] {
		h := handle{pending[0], format.TreeBlob}
		if seen[h] {
			continue
		}
		seen[h] = true
		data, err := r.LoadBlob(ctx, h.typ, h.id)
		if err != nil {
			return err
		}
		subtrees, err := subtreesOf(h.id, data, readChunk)
		if err != nil {
			return err
		}
		pending = append(pending, subtrees...)
	}
	return nil
}
