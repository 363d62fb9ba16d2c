package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// maxLinks limits the symbolic links that ReadFile follows.
const maxLinks = 8

// maxSizedFiles limits the memory of SizeBelow.
const maxSizedFiles = 1 << 16

// maxCollectedChunks is the number of chunks at which a walk pauses to read them.
const maxCollectedChunks = 1 << 14

// ReadBack reads everything that a restore of a tree requires. It returns ErrDamaged if a part is
// missing or corrupt.
func (r *Repository) ReadBack(ctx context.Context, tree format.ID) error {
	return r.Verify(ctx, tree, math.MaxInt64)
}

// Verify is like ReadBack, but reads only about limit bytes of the files' contents. For the rest, it checks that the
// packs exist and have the right size.
func (r *Repository) Verify(ctx context.Context, tree format.ID, limit int64) error {
	return r.sample(ctx, tree, limit, func(*pack) bool { return true })
}

// MarkDamage checks the packs that Verify reads. Unlike Verify, it continues after a corrupt one. It marks each of them, so
// that the next backup saves their blobs again, and leaves it to Check to report them.
func (r *Repository) MarkDamage(ctx context.Context, tree format.ID, limit int64) error {
	packs := map[*pack]bool{}
	err := r.sample(ctx, tree, limit, func(p *pack) bool {
		packs[p] = true
		return false
	})
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checkPacks(ctx, slices.Collect(maps.Keys(packs)))
}

// sample reads all trees, the chunks without a usable copy, and those of the first limit bytes whose pack read accepts.
func (r *Repository) sample(ctx context.Context, tree format.ID, limit int64, read func(*pack) bool) error {
	r.mu.Lock()
	err := r.survey(ctx)
	r.mu.Unlock()
	if err != nil {
		return err
	}
	wanted := func(chunk handle) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		l, ok := r.index.usable(chunk)
		if !ok || limit <= 0 {
			return !ok
		}
		limit -= int64(max(l.entry().plaintextSize(), maxGap)) // A tiny chunk can cost a request of its own.
		return read(l.pack)
	}
	return r.readBlobs(ctx, tree, wanted, func(format.BlobType, []byte) error { return nil })
}

// readBlobs calls use once for a tree, for each tree below it, and for each of their chunks that is wanted.
func (r *Repository) readBlobs(ctx context.Context, root format.ID, wanted func(handle) bool, use func(format.BlobType, []byte) error) error {
	seen := map[handle]bool{}
	var chunks []format.ID
	collect := func(chunk handle) (err error) {
		if !seen[chunk] && wanted(chunk) {
			seen[chunk], chunks = true, append(chunks, chunk.id)
		}
		if len(chunks) == maxCollectedChunks {
			err, chunks = r.readChunks(ctx, chunks, use), nil
		}
		return err
	}
	// The walk is depth-first, because a backup stores its blobs in about that order.
	for pending := []format.ID{root}; len(pending) > 0; {
		h := handle{pending[len(pending)-1], format.TreeBlob}
		if pending = pending[:len(pending)-1]; seen[h] {
			continue
		}
		seen[h] = true
		data, err := r.LoadBlob(ctx, h.typ, h.id)
		if err == nil {
			err = cmp.Or(ctx.Err(), use(h.typ, data))
		}
		if err != nil {
			return err
		}
		subtrees, err := subtreesOf(h.id, data, collect)
		if err != nil {
			return err
		}
		r.ExpectTrees(subtrees)
		slices.Reverse(subtrees)
		pending = append(pending, subtrees...)
	}
	return r.readChunks(ctx, chunks, use)
}

func (r *Repository) readChunks(ctx context.Context, chunks []format.ID, use func(format.BlobType, []byte) error) error {
	reader := r.NewReader(ctx)
	defer reader.Close()
	reader.Expect(chunks)
	for _, id := range chunks {
		data, err := reader.LoadBlob(ctx, format.DataBlob, id)
		if err == nil {
			err = use(format.DataBlob, data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ReadFile returns a file of a tree by its absolute path, and follows symbolic links. It returns fs.ErrNotExist
// unless the tree has a regular file there, with at most limit bytes.
func (r *Repository) ReadFile(ctx context.Context, tree format.ID, name string, limit int) (content []byte, _ error) {
	node, err := lookUp(ctx, r.LoadBlob, tree, name, maxLinks)
	if err != nil {
		return nil, err
	}
	if node.Type != format.File {
		return nil, fs.ErrNotExist
	}
	for _, chunk := range node.Content {
		data, err := r.LoadBlob(ctx, format.DataBlob, chunk)
		if err != nil {
			return nil, err
		}
		if content = append(content, data...); len(content) > limit {
			return nil, fs.ErrNotExist
		}
	}
	return content, nil
}

// SizeBelow returns the total size of the files below a directory of a tree. It ignores what it cannot read.
func (w *Writer) SizeBelow(ctx context.Context, tree format.ID, dir string) (size int64) {
	node, err := lookUp(ctx, w.LoadBlob, tree, dir, 0)
	if err != nil {
		return 0
	}
	for pending := []format.Node{*node}; len(pending) > 0 && len(pending) < maxSizedFiles; pending = pending[1:] {
		if size += int64(pending[0].Size); pending[0].Subtree != nil {
			below, _ := loadTree(ctx, w.LoadBlob, *pending[0].Subtree)
			pending = append(pending, below.Nodes...)
		}
	}
	return size
}

func loadTree(ctx context.Context, load loadFunc, id format.ID) (format.Tree, error) {
	data, err := load(ctx, format.TreeBlob, id)
	if err != nil {
		return format.Tree{}, err
	}
	tree, err := format.DecodeTree(data)
	if err != nil {
		return tree, fmt.Errorf("%w: tree %s: %w", ErrDamaged, id.Short(), err)
	}
	return tree, nil
}

func lookUp(ctx context.Context, load loadFunc, root format.ID, name string, links int) (*format.Node, error) {
	parts, dir := strings.Split(strings.TrimPrefix(path.Clean(name), "/"), "/"), root
	for i, part := range parts {
		tree, err := loadTree(ctx, load, dir)
		if err != nil {
			return nil, err
		}
		switch node := tree.Find(part); {
		case node != nil && node.Type == format.Symlink && links > 0:
			target := node.LinkTarget
			if !path.IsAbs(target) {
				target = path.Join("/", path.Join(parts[:i]...), target)
			}
			return lookUp(ctx, load, root, path.Join(target, path.Join(parts[i+1:]...)), links-1)
		case node != nil && i == len(parts)-1:
			return node, nil
		case node == nil || node.Subtree == nil:
			return nil, fs.ErrNotExist
		default:
			dir = *node.Subtree
		}
	}
	return nil, fs.ErrNotExist
}
