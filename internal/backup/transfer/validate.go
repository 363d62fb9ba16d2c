package transfer

import (
	"context"
	"fmt"
	"io/fs"
	"strings"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// These limits on an entry are those of Linux.
const (
	maxName      = filetree.MaxName
	maxTarget    = 4095
	maxAttribute = filetree.MaxAttribute
)

// limits contains the bounds of one backup. The size and the metadata are in bytes.
type limits struct{ size, metadata, entries int64 }

// largestSize keeps all sums far from an overflow.
const largestSize = 1 << 50

func limitsFor(maxSize int64) limits {
	size := min(max(maxSize, 0), largestSize)
	return limits{size: size, metadata: min(size+1<<20, 4<<30), entries: wire.MaxEntries}
}

// validator walks a tree. It counts a subtree each time that the subtree occurs, so the limits apply
// to what a restore would write.
type validator struct {
	source Source
	limits limits
	// blobSize is optional. If it is set, the validator checks that every blob is stored.
	blobSize func(format.BlobType, format.ID) (int, bool)
	// visit is optional. It receives the ID of every blob.
	visit func(format.ID)

	size, metadata, entries int64
	paths                   []string // the declared paths that the tree contains
}

// subtree is a directory that the validator has yet to visit.
type subtree struct {
	id        format.ID
	selection wire.Selection
	path      string // set only above the declared paths
}

func (v *validator) tree(ctx context.Context, id format.ID, selection wire.Selection, path string, depth int) error {
	// The nodes are garbage before the recursion, so only one directory is in memory at a time.
	subtrees, err := v.directory(ctx, id, selection, path, depth)
	ids := make([]format.ID, len(subtrees))
	for i := range subtrees {
		ids[i] = subtrees[i].id
	}
	expectTrees(v.source, ids)
	for i := 0; err == nil && i < len(subtrees); i++ {
		err = v.tree(ctx, subtrees[i].id, subtrees[i].selection, subtrees[i].path, depth+1)
	}
	return err
}

func (v *validator) directory(ctx context.Context, id format.ID, selection wire.Selection, path string, depth int) ([]subtree, error) {
	tree, err := v.load(ctx, id)
	if err != nil {
		return nil, err
	}
	if v.entries += int64(len(tree.Nodes)); v.entries > v.limits.entries {
		return nil, fmt.Errorf("%w: it has more than %d entries; declare fewer paths", ErrTooLarge, v.limits.entries)
	}
	if depth > wire.MaxDepth && len(tree.Nodes) > 0 {
		return nil, fmt.Errorf("%w: it has more than %d levels of directories; declare fewer paths", ErrTooLarge, wire.MaxDepth)
	}
	var subtrees []subtree
	for i := range tree.Nodes {
		n := &tree.Nodes[i]
		if problem := checkNode(n); problem != "" {
			return nil, fmt.Errorf("%w: the entry %.100q %s", ErrInvalidTree, n.Name, problem)
		}
		var next subtree
		if selection != nil {
			below, selected := selection[n.Name]
			switch {
			case !selected || below != nil && n.Type != format.Dir:
				return nil, fmt.Errorf("%w: %.300q is outside the declared paths", ErrInvalidTree, path+"/"+n.Name)
			case below == nil:
				v.paths = append(v.paths, path+"/"+n.Name)
			default:
				next = subtree{selection: below, path: path + "/" + n.Name}
			}
		}
		if n.Type == format.Dir {
			next.id = *n.Subtree
			subtrees = append(subtrees, next)
		} else if err := v.content(n); err != nil {
			return nil, err
		}
	}
	return subtrees, nil
}

func (v *validator) load(ctx context.Context, id format.ID) (format.Tree, error) {
	if ctx.Err() != nil {
		return format.Tree{}, context.Cause(ctx)
	}
	if _, err := v.stored(format.TreeBlob, id); err != nil {
		return format.Tree{}, err
	}
	data, err := v.source.LoadBlob(ctx, format.TreeBlob, id)
	if err != nil {
		// The store may have found only now that the blob is damaged.
		if _, absent := v.stored(format.TreeBlob, id); absent != nil {
			return format.Tree{}, absent
		}
		return format.Tree{}, fmt.Errorf("failed to read a directory of the backup: %w", err)
	}
	if v.metadata += int64(len(data)); v.metadata > v.limits.metadata {
		return format.Tree{}, fmt.Errorf("%w: it has more than %d bytes of metadata; declare fewer paths", ErrTooLarge, v.limits.metadata)
	}
	tree, err := format.DecodeTree(data)
	if err != nil {
		return format.Tree{}, fmt.Errorf("%w: %s", ErrInvalidTree, printable(err.Error()))
	}
	return tree, nil
}

// stored records a reference to a blob. It returns the blob's length, or -1 without blobSize.
func (v *validator) stored(t format.BlobType, id format.ID) (int, error) {
	if v.visit != nil {
		v.visit(id)
	}
	if v.blobSize == nil {
		return -1, nil
	}
	size, ok := v.blobSize(t, id)
	if !ok {
		return 0, fmt.Errorf("%w: the %s blob %s is missing", ErrIncomplete, t, id.Short())
	}
	return size, nil
}

// content checks that a file's chunks have the fixed size, and that they add up to the file's length.
func (v *validator) content(n *format.Node) error {
	if n.Size > uint64(v.limits.size-v.size) {
		return fmt.Errorf("%w: the files have more than %d bytes, including holes and every hard link; raise data.maxSize", ErrTooLarge, v.limits.size)
	}
	v.size += int64(n.Size)
	rest, valid := int64(n.Size), true
	for _, id := range n.Content {
		want := min(rest, format.ChunkSize)
		if id == format.ZeroChunkID {
			want = format.ZeroChunkSize
			valid = (int64(n.Size)-rest)%want == 0
		}
		size, err := v.stored(format.DataBlob, id)
		if err != nil {
			return err
		}
		if valid = valid && want > 0 && (size < 0 || int64(size) == want); !valid {
			break
		}
		rest -= want
	}
	if !valid || rest != 0 {
		return fmt.Errorf("%w: the file %.100q does not consist of chunks of 256 KiB", ErrInvalidTree, n.Name)
	}
	return nil
}

// checkNode returns the reason why a guest could not restore an entry, or "".
func checkNode(n *format.Node) string {
	bits, known := format.TypeBits[n.Type]
	switch {
	case !known || n.Mode&^(fs.ModePerm|fs.ModeSetuid|fs.ModeSetgid|fs.ModeSticky) != bits:
		return "has an unsupported type or mode"
	case max(len(n.Name), len(n.User), len(n.Group)) > maxName:
		return "has a name or an owner that is too long"
	case (n.Type == format.Symlink) != (n.LinkTarget != "") || len(n.LinkTarget) > maxTarget || strings.ContainsRune(n.LinkTarget, 0):
		return "has an invalid link target"
	case n.Type != format.File && (n.Size != 0 || n.Links > 1):
		return "has a size or hard links, but is not a file"
	}
	for _, a := range n.ExtendedAttributes {
		if len(a.Name) > maxName || len(a.Value) > maxAttribute {
			return "has an extended attribute that is too long"
		}
	}
	return ""
}
