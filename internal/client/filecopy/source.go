package filecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// StandardInput is the Path of a source that Input supplies.
const StandardInput = "-"

// Source is where the files of a target come from.
type Source struct {
	// Target has the Version 0 if it is a small mount, which is a source only because of Replace.
	Target project.Target
	// Path is a mount on the user's computer. For an import, it is a directory, a tar archive or StandardInput.
	Path  string
	Input io.Reader
	// Dir selects a directory of an import, and is "." for all of it. It is empty if the user has not chosen.
	Dir string
	// Names has what the user may have called the directory with an import's data, such as the name of the volume.
	Names []string
	// Replace is true if the user has allowed to discard the target's data.
	Replace bool

	// load sets the following fields. dir is the top of a tree, without symbolic links.
	kind  sourceKind
	dir   string
	files []filetree.File
	// archive is set while an archive is open, and file unless that is Input. stat describes an archive in a regular file.
	archive *filetree.Archive
	file    *os.File
	stat    filetree.File
	// foreignOwner is a path in a mount whose owner the guest cannot represent. appleDoubles is that of the filetree.Archive.
	foreignOwner string
	appleDoubles int
	wrapper      wrapper

	// Planning sets the following fields. deletes is true if the guest deletes the files that the source lacks.
	holding project.Holding
	action  action
	lacking project.Deletion
	deletes bool
	// digest identifies the files, once they were hashed or sealed.
	digest string
}

// isSmall reports whether the Secret carries the files.
func (s *Source) isSmall() bool { return s.Target.Version == 0 }

type sourceKind int

const (
	unread sourceKind = iota
	// absent is a mount that this computer lacks.
	absent
	tree
	archiveFile
	// archiveStream can be read only once, so its size is unknown.
	archiveStream
)

// name returns the source as the user would write it.
func (s *Source) name() string {
	switch {
	case !s.Target.IsImport():
		return s.Target.Describe()
	case s.Path == StandardInput:
		return "the standard input"
	}
	return s.Path
}

// load lists the source's files, unless it is a stream.
func (s *Source) load(ctx context.Context) (err error) {
	s.files = nil
	if s.Path == StandardInput {
		s.kind = archiveStream
		return s.openArchive()
	}
	info, err := os.Stat(s.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !s.Target.IsImport() && !s.Replace:
		s.kind = absent
		return nil
	case err != nil:
		return s.unreadable(err)
	case info.IsDir() || !s.Target.IsImport():
		s.kind = tree
		return s.list(ctx)
	case !info.Mode().IsRegular():
		s.kind = archiveStream
		return s.openArchive()
	}
	s.kind = archiveFile
	if s.stat, err = filetree.Stat(s.Path); err != nil {
		return err
	}
	return s.scanArchive(ctx)
}

// scanArchive lists an archive, and finds the holes of its files.
func (s *Source) scanArchive(ctx context.Context) error {
	return s.readArchive(func(f *filetree.File, content io.Reader) error {
		var counter filetree.SparseWriter
		_, err := filetree.Copy(ctx, &counter, content)
		f.Holes = counter.Holes
		return err
	})
}

// hash reads all files of a source that was loaded, and returns the digest that the guest would record for them.
func (s *Source) hash(ctx context.Context, meter *meter) (digest string, err error) {
	if s.kind == tree {
		err = s.hashFiles(ctx, everyFile, meter)
	} else {
		err = s.readArchive(func(f *filetree.File, content io.Reader) (err error) {
			f.Digest, err = filetree.Hash(ctx, io.TeeReader(content, meter))
			return err
		})
	}
	return s.treeDigest(), err
}

// treeDigest identifies files that have their digests.
func (s *Source) treeDigest() string {
	files := make([]*filetree.File, len(s.files))
	for i := range files {
		files[i] = &s.files[i]
	}
	return filetree.TreeDigest(files)
}

func everyFile(int) bool { return true }

// hashFiles sets the digests of the selected files of a tree.
func (s *Source) hashFiles(ctx context.Context, selected func(position int) bool, meter *meter) (err error) {
	for f := range s.contents(selected) {
		if f.Digest, err = filetree.HashFile(ctx, s.local(f)); err != nil {
			return s.readError(err)
		}
		meter.add(f.Size)
	}
	return nil
}

func (s *Source) list(ctx context.Context) (err error) {
	if s.dir, err = filepath.EvalSymlinks(filepath.Join(s.Path, s.Dir)); err != nil { // Docker also follows a link at the source.
		return s.unreadable(err)
	}
	err = filetree.Walk(s.dir, s.Target.Omits, func(f filetree.File) error {
		filetree.Examine(s.local(&f), &f)
		if err := f.CheckLimits(len(s.files)); err != nil {
			return fmt.Errorf("%s: %w", s.name(), err)
		}
		s.files = append(s.files, f)
		return ctx.Err()
	})
	if err != nil {
		return s.readError(err)
	}
	if err := cmp.Or(s.limitOwners(), filetree.Check(s.files)); err != nil {
		return fmt.Errorf("%s: %w", s.name(), err)
	}
	if !s.Target.IsImport() {
		return nil
	}
	if !s.files[0].Mode.IsDir() {
		return fmt.Errorf("--import-dir %q is not a directory in %s: name one that has the data", s.Dir, s.name())
	}
	s.wrapper = s.findWrapper(true, false)
	return nil
}

// limitOwners refuses an import with owners that the guest cannot have. A mount gets root instead, and so does an empty import,
// because those files belong to whoever has created the checkout.
func (s *Source) limitOwners() error {
	for i := range s.files {
		f := &s.files[i]
		err := checkOwners(f)
		if err == nil {
			continue
		}
		if s.Target.IsImport() && len(s.files) > 1 {
			return err
		}
		f.Attributes = slices.DeleteFunc(f.Attributes, filetree.Attribute.IsACL)
		if checkOwners(f) != nil {
			f.UID, f.GID = 0, 0
			f.Mode &^= fs.ModeSetuid | fs.ModeSetgid
			s.foreignOwner = f.Path
		}
	}
	return nil
}

func checkOwners(f *filetree.File) error {
	if f.HasOwnersUpTo(project.MaxOwner) {
		return nil
	}
	return fmt.Errorf("the entry %.200q has the owner %d:%d, and a guest has no user or group above %d, whether as an owner or in an ACL: "+
		"pack the files inside their container, or give them one owner with tar --owner=UID --group=GID", f.Path, f.UID, f.GID, project.MaxOwner)
}

func (s *Source) openArchive() (err error) {
	input := s.Input
	if s.Path != StandardInput {
		if s.file, err = os.Open(s.Path); err != nil {
			return s.unreadable(err)
		}
		input = s.file
	}
	if s.archive, err = filetree.OpenArchive(input, s.Dir); err != nil {
		return fmt.Errorf("%w; specify a directory, or create the archive with `tar -C DIRECTORY -cf FILE .`", s.invalidArchive(err))
	}
	return nil
}

// readArchive lists the archive, and calls a function for each content.
func (s *Source) readArchive(visit func(*filetree.File, io.Reader) error) error {
	defer s.close()
	if s.archive == nil {
		if err := s.openArchive(); err != nil {
			return err
		}
	}
	s.files = nil
	err := s.archive.Read(func(f *filetree.File, content io.Reader) error {
		if err := checkOwners(f); err != nil { // The upload of a stream must not last for hours first.
			return err
		}
		return visit(f, content)
	})
	if err == nil {
		s.files, s.appleDoubles = s.archive.Files, s.archive.AppleDoubles
		err = s.limitOwners()
	}
	if err != nil {
		return s.invalidArchive(err)
	}
	s.wrapper = s.findWrapper(s.archive.HasTop, s.archive.Absolute)
	return nil
}

func (s *Source) close() {
	if s.file != nil {
		_ = s.file.Close() // The file is only read.
	}
	s.file, s.archive = nil, nil
}

// size returns the bytes that the files occupy on a disk.
func (s *Source) size() (size int64) {
	for i := range s.files {
		size += s.files[i].DiskSize()
	}
	return size
}

// apparentSize is like size, but includes the holes.
func (s *Source) apparentSize() (size int64) {
	for i := range s.files {
		size += s.files[i].DiskSize() + s.files[i].Holes
	}
	return size
}

func (s *Source) local(f *filetree.File) string { return filepath.Join(s.dir, f.Path) }

// maxNamed limits the unreadable files in an error.
const maxNamed = 5

// checkReadable opens the selected files of a tree.
func (s *Source) checkReadable(selected func(position int) bool) error {
	if s.kind != tree {
		return nil
	}
	var failures []string
	count := 0
	for i := range s.files {
		if !s.files[i].HasContent() || !selected(i) {
			continue
		}
		file, err := os.Open(s.local(&s.files[i]))
		switch {
		case err == nil:
			_ = file.Close() // Nothing was read.
			continue
		case errors.Is(err, fs.ErrNotExist):
			return s.readError(err)
		case count < maxNamed:
			failures = append(failures, err.Error())
		}
		count++
	}
	if count > maxNamed {
		failures = append(failures, fmt.Sprintf("and %d more", count-maxNamed))
	}
	if count > 0 {
		return s.unreadable(errors.New(strings.Join(failures, ", ")))
	}
	return nil
}

// verify fails if the source has changed since it was listed.
func (s *Source) verify() error {
	switch s.kind {
	case archiveFile:
		if now, err := filetree.Stat(s.Path); err != nil || !now.LooksLike(&s.stat) {
			return s.changedError(s.Path)
		}
	case tree:
		return s.verifyTree()
	}
	return nil
}

func (s *Source) verifyTree() error {
	rest, changed := s.files, ""
	err := filetree.Walk(s.dir, s.Target.Omits, func(f filetree.File) error {
		switch {
		case len(rest) == 0 || rest[0].Path != f.Path:
			changed = s.dir
		case rest[0].Mode.Type() != f.Mode.Type() || !f.Mode.IsDir() && !f.LooksLike(&rest[0]):
			changed = s.local(&f)
		default:
			rest = rest[1:]
			return nil
		}
		return fs.SkipAll
	})
	switch {
	case err != nil:
		return s.readError(err)
	case changed != "" || len(rest) > 0:
		return s.changedError(cmp.Or(changed, s.dir))
	}
	return nil
}
