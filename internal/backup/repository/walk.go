package repository

import (
	"context"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// maxDepth limits the nesting of directories. A path of 4096 bytes has at most 2048 components.
const maxDepth = 4096

type loadFunc func(context.Context, format.BlobType, format.ID) ([]byte, error)

// Preload reads the index and the trees of an earlier backup, so that Begin and Commit can skip that work. It requires no
// lock, because Begin discards what has become outdated. It ignores errors, because Begin and Commit repeat a failed read.
func (r *Repository) Preload(ctx context.Context, tree format.ID) {
	if _, cached := r.listed.Load(snapshotsDir); cached {
		return // The cache serves the trees only after Begin has listed their packs.
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refreshIndex(ctx) == nil {
		r.markComplete(ctx, tree, 0)
	}
}

// markComplete records the complete trees below a tree, and stops at the first blob that it cannot use.
func (r *Repository) markComplete(ctx context.Context, id format.ID, depth int) bool {
	if b := r.index.complete[id]; b != nil {
		return b.stored
	}
	l, ok := r.index.usable(handle{id, format.TreeBlob})
	if !ok || depth > maxDepth || ctx.Err() != nil {
		return false
	}
	data, err := r.loadCopy(ctx, l)
	if err != nil {
		return false
	}
	subtrees, err := subtreesOf(id, data, func(chunk handle) error {
		if _, ok := r.index.usable(chunk); !ok {
			return ErrDamaged
		}
		return nil
	})
	if err != nil || slices.ContainsFunc(subtrees, func(sub format.ID) bool { return !r.markComplete(ctx, sub, depth+1) }) {
		return false
	}
	r.index.complete[id] = &batch{stored: true}
	return true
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
	subtrees, err := w.visitTree(ctx, id, depth, source, func(chunk handle) error { return w.require(ctx, chunk, source) })
	if err != nil {
		return err
	}
	r.ExpectTrees(subtrees)
	for _, subtree := range subtrees {
		if err := w.completeTree(ctx, subtree, depth+1, source); err != nil {
			return err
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

// visitTree saves a tree from source if the tree is absent, and calls visit for the chunks of its files. It returns only the
// IDs of the subtrees, so that a walk holds one decoded tree at a time.
func (w *Writer) visitTree(ctx context.Context, id format.ID, depth int, source loadFunc, visit func(handle) error) ([]format.ID, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("%w: a backup has more than %d levels of directories", ErrDamaged, maxDepth)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := w.require(ctx, handle{id, format.TreeBlob}, source); err != nil {
		return nil, err
	}
	data, err := w.LoadBlob(ctx, format.TreeBlob, id)
	if err != nil {
		return nil, err
	}
	return subtreesOf(id, data, visit)
}

// subtreesOf decodes a tree, calls visit for the chunks of its files, and returns the IDs of its subtrees.
func subtreesOf(id format.ID, data []byte, visit func(handle) error) ([]format.ID, error) {
	tree, err := format.DecodeTree(data)
	if err != nil {
		return nil, fmt.Errorf("%w: tree %s: %w", ErrDamaged, id.Short(), err)
	}
	var subtrees []format.ID
	for i := range tree.Nodes {
		n := &tree.Nodes[i]
		for _, chunk := range n.Content {
			if err := visit(handle{chunk, format.DataBlob}); err != nil {
				return nil, err
			}
		}
		if n.Subtree != nil {
			subtrees = append(subtrees, *n.Subtree)
		}
	}
	return subtrees, nil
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
	err = src.readBlobs(ctx, s.Tree, func(chunk handle) bool { return !w.Has(chunk.typ, chunk.id) }, func(typ format.BlobType, data []byte) error {
		if typ == format.DataBlob && progress != nil {
			copied += int64(len(data))
			progress(copied)
		}
		_, err := w.SaveBlob(ctx, typ, data)
		return err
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
	return w.commit(ctx, Snapshot{Tree: s.Tree, Paths: s.Paths, Size: s.Size, Kind: s.Kind, Inconsistent: s.Inconsistent, Architecture: s.Architecture, CopyOf: s.ID})
}
