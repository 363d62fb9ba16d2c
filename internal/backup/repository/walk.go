package repository

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// maxDepth limits the nesting of directories. A path of 4096 bytes has at most 2048 components.
const maxDepth = 4096

// Complete reports whether Has is true for a tree and for every blob below it. It caches positive results.
func (w *Writer) Complete(ctx context.Context, tree format.ID) (bool, error) {
	err := w.completeTree(ctx, tree, 0, func(context.Context, format.BlobType, format.ID) ([]byte, error) { return nil, ErrDamaged })
	if errors.Is(err, ErrDamaged) {
		return false, nil
	}
	return err == nil, err
}

// completeTree saves the absent blobs of a tree and its descendants. It reads them from source.
func (w *Writer) completeTree(ctx context.Context, id format.ID, depth int, source loadFunc) error {
	r := w.repo
	r.mu.Lock()
	b := r.index.complete[id]
	known := b != nil && (b.stored || b == w.batch)
	r.mu.Unlock()
	if known {
		return nil
	}
	tree, err := w.requireTree(ctx, id, depth, source)
	if err != nil {
		return err
	}
	for i := range tree.Nodes {
		n := &tree.Nodes[i]
		for _, chunk := range n.Content {
			if err := w.require(ctx, handle{chunk, format.DataBlob}, source); err != nil {
				return err
			}
		}
		if n.Subtree != nil {
			if err := w.completeTree(ctx, *n.Subtree, depth+1, source); err != nil {
				return err
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if w.err == nil {
		r.index.complete[id] = w.batch
	}
	return w.err
}

// require saves a blob from source if the blob is absent.
func (w *Writer) require(ctx context.Context, h handle, source loadFunc) error {
	if w.Has(h.typ, h.id) {
		return nil
	}
	data, err := source(ctx, h.typ, h.id)
	if err == nil {
		_, err = w.SaveBlob(ctx, h.typ, data)
	}
	return err
}

func (w *Writer) requireTree(ctx context.Context, id format.ID, depth int, source loadFunc) (format.Tree, error) {
	if depth > maxDepth {
		return format.Tree{}, fmt.Errorf("%w: a backup has more than %d levels of directories", ErrDamaged, maxDepth)
	}
	if err := ctx.Err(); err != nil {
		return format.Tree{}, err
	}
	if err := w.require(ctx, handle{id, format.TreeBlob}, source); err != nil {
		return format.Tree{}, err
	}
	return w.LoadTree(ctx, id)
}

// Copy adds a snapshot of src to r, and returns the new snapshot. The copy has generation 0, so it does not become the
// newest backup of a guest. If r already has a copy, Copy returns it. If progress is not nil, Copy calls it with the number
// of bytes that it has read so far.
func (r *Repository) Copy(ctx context.Context, src *Repository, s Snapshot, maxSize int64, progress func(bytes int64)) (Snapshot, error) {
	w, err := r.Begin(ctx, maxSize)
	if err != nil {
		return Snapshot{}, err
	}
	defer func() { _ = w.Close(ctx) }()
	var copied int64
	err = w.completeTree(ctx, s.Tree, 0, func(ctx context.Context, typ format.BlobType, id format.ID) ([]byte, error) {
		data, err := src.LoadBlob(ctx, typ, id)
		if copied += int64(len(data)); err == nil && progress != nil {
			progress(copied)
		}
		return data, err
	})
	if err != nil {
		return Snapshot{}, err
	}
	list, err := r.Snapshots(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	for _, existing := range list {
		if existing.CopyOf == s.ID && existing.Tree == s.Tree {
			return existing, nil
		}
	}
	if s.Kind == "" {
		s.Kind = Manual
	}
	return w.commit(ctx, Snapshot{Tree: s.Tree, Paths: s.Paths, Size: s.Size, Kind: s.Kind, Inconsistent: s.Inconsistent, CopyOf: s.ID})
}
