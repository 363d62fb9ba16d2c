package transfer

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
)

// RestoreOptions describes a restore.
type RestoreOptions struct {
	// Tree and Paths are those of the snapshot. The caller checks that the paths are allowed.
	Tree  format.ID
	Paths []string
	// Exclude is like BackupOptions.Exclude. The guest keeps a matching entry that the backup lacks, if
	// the backup contains the entry's directory.
	Exclude []string
	// Progress is optional.
	Progress Progress
}

// RestoreResult describes a restore after which the guest reported the backup's root hash.
type RestoreResult struct {
	// Size is the total length of the files in bytes.
	Size int64
	// Warning describes the owners and extended attributes that the guest cannot represent.
	Warning string
}

// Restore makes the guest's paths equal to a backup, and deletes all other files below those paths.
// The guest fetches only what it lacks, so a repeated restore resumes. A guest that has received its
// user data refuses with ErrConfigured.
func (s *Session) Restore(ctx context.Context, source Source, o RestoreOptions) (RestoreResult, error) {
	selection, err := wire.Select(o.Paths)
	if err != nil {
		return RestoreResult{}, err
	}
	if err := wire.CheckExclude(o.Exclude); err != nil {
		return RestoreResult{}, err
	}
	out := &sender{session: s, source: source}
	v := &validator{source: source, limits: limitsFor(largestSize), visit: out.allowed.add}
	if err := v.tree(ctx, o.Tree, selection, "", 1); err != nil {
		return RestoreResult{}, err
	}
	out.allowed.compact()
	out.limit = 2 * (v.size + v.metadata)
	result, err := s.run(ctx, wire.Request{Operation: wire.Restore, Paths: o.Paths, Exclude: o.Exclude, Root: o.Tree},
		handler{frame: out.handle, preview: out.preview, progress: o.Progress, size: v.size})
	if err != nil {
		return RestoreResult{}, err
	}
	if result.Root != o.Tree {
		_ = s.Close() // the mismatch is the cause
		return RestoreResult{}, fmt.Errorf("%w: the guest has the tree %s instead of %s", ErrMismatch, result.Root.Short(), o.Tree.Short())
	}
	return RestoreResult{Size: v.size, Warning: result.Warning}, nil
}

// sender serves the blobs of one backup.
type sender struct {
	session     *Session
	source      Source
	allowed     idSet
	sent, limit int64
}

func (s *sender) handle(ctx context.Context, f wire.Frame) error {
	if f.Kind != wire.KindWant {
		return unexpected(f)
	}
	refs, err := f.Refs()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	expectTrees(s.source, s.allowedOf(refs, format.TreeBlob))
	for _, ref := range refs {
		if !s.allowed.contains(ref.ID) {
			return fmt.Errorf("%w: it asked for a blob that is not part of the backup", ErrProtocol)
		}
		blob, err := s.source.LoadBlob(ctx, ref.Type, ref.ID)
		if err != nil {
			return fmt.Errorf("failed to read a blob of the backup: %w", err)
		}
		if s.sent += int64(len(blob)); s.sent > s.limit {
			return fmt.Errorf("%w: it asked for more data than the backup contains", ErrProtocol)
		}
		if err := s.session.wait(func() error { return s.session.out.Write(wire.BlobKind(ref.Type), blob) }); err != nil {
			return err
		}
		s.session.creditBlob(len(blob))
	}
	return s.session.wait(s.session.out.Flush)
}

// preview tells the source which chunks the guest has asked for, while handle still sends earlier ones.
func (s *sender) preview(f wire.Frame) {
	if source, ok := s.source.(interface{ Expect(chunks []format.ID) }); ok && f.Kind == wire.KindWant {
		refs, _ := f.Refs() // handle reports a malformed frame.
		source.Expect(s.allowedOf(refs, format.DataBlob))
	}
}

func (s *sender) allowedOf(refs []wire.Ref, t format.BlobType) (ids []format.ID) {
	for _, ref := range refs {
		if ref.Type == t && s.allowed.contains(ref.ID) {
			ids = append(ids, ref.ID)
		}
	}
	return ids
}

// idSet is a set of IDs that needs 16 bytes for each. A guest cannot find a second blob whose hash
// starts with the same 128 bits.
type idSet struct{ prefixes []idPrefix }

type idPrefix [16]byte

func comparePrefixes(a, b idPrefix) int { return bytes.Compare(a[:], b[:]) }

func (s *idSet) add(id format.ID) {
	if len(s.prefixes) == cap(s.prefixes) { // repeated IDs must not make the set grow
		s.compact()
		s.prefixes = slices.Grow(s.prefixes, len(s.prefixes)/2)
	}
	s.prefixes = append(s.prefixes, idPrefix(id[:]))
}

// compact sorts the set and removes duplicates. Call it before contains.
func (s *idSet) compact() {
	slices.SortFunc(s.prefixes, comparePrefixes)
	s.prefixes = slices.Compact(s.prefixes)
}

func (s *idSet) contains(id format.ID) bool {
	_, found := slices.BinarySearchFunc(s.prefixes, idPrefix(id[:]), comparePrefixes)
	return found
}
