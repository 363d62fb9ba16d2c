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
	Target project.Target
	// Path is a mount on the user's computer. For a volume, it is a directory, a tar archive or StandardInput.
	Path  string
	Input io.Reader

	// load sets the following fields. dir is Path without symbolic links.
	kind  sourceKind
	dir   string
	files []filetree.File
	// archive is set while an archive is open, and file unless that is Input. stat describes an archive in a regular file.
	archive *filetree.Archive
	file    *os.File
	stat    filetree.File
	// foreignOwner is a path whose owner the guest cannot represent.
	foreignOwner string
	// wrapper is the only directory at the top of an archive, or empty.
	wrapper string

	// Planning sets the following fields.
	planned, changed, deletes bool
}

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
	case s.Target.Volume == "":
		return s.Target.Describe()
	case s.Path == StandardInput:
		return "the standard input"
	}
	return s.Path
}

// identity tells a repeated import from another one, wherever the user keeps the source.
func (s *Source) identity() string { return strings.ToValidUTF8(filepath.Base(s.Path), "?") }

// load lists the source's files, unless it is a stream.
func (s *Source) load(ctx context.Context) (err error) {
	if s.Path == StandardInput {
		s.kind = archiveStream
		return s.openArchive()
	}
	info, err := os.Stat(s.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && s.Target.Volume == "":
		s.kind = absent
		return nil
	case err != nil:
		return s.unreadable(err)
	case info.IsDir() || s.Target.Volume == "":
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
	return s.readArchive(func(_ *filetree.File, content io.Reader) error {
		_, err := filetree.Copy(ctx, io.Discard, content)
		return err
	})
}

func (s *Source) list(ctx context.Context) (err error) {
	if s.dir, err = filepath.EvalSymlinks(s.Path); err != nil { // Docker also follows a link at the source.
		return s.unreadable(err)
	}
	err = filetree.Walk(s.dir, s.Target.Omits, func(f filetree.File) error {
		s.files = append(s.files, f)
		return ctx.Err()
	})
	if err != nil {
		return s.readError(err)
	}
	s.limitOwners()
	if err := filetree.Check(s.files); err != nil {
		return fmt.Errorf("%s: %w: rename it", s.name(), err)
	}
	return nil
}

func (s *Source) limitOwners() {
	for i := range s.files {
		f := &s.files[i]
		if max(f.UID, f.GID) > project.MaxOwner || min(f.UID, f.GID) < 0 {
			f.UID, f.GID = 0, 0
			f.Mode &^= fs.ModeSetuid | fs.ModeSetgid
			s.foreignOwner = f.Path
		}
	}
}

func (s *Source) openArchive() (err error) {
	input := s.Input
	if s.Path != StandardInput {
		if s.file, err = os.Open(s.Path); err != nil {
			return s.unreadable(err)
		}
		input = s.file
	}
	if s.archive, err = filetree.OpenArchive(input); err != nil {
		return s.invalidArchive(err)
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
	if err := s.archive.Read(visit); err != nil {
		return s.invalidArchive(err)
	}
	s.files = s.archive.Files
	s.limitOwners()
	s.wrapper = wrapperOf(s.archive)
	return nil
}

// wrapperOf returns the directory that contains everything else, as after `tar -c DIRECTORY` or `docker cp`.
func wrapperOf(a *filetree.Archive) string {
	if a.HasTop || !a.Files[1].Mode.IsDir() {
		return ""
	}
	first := a.Files[1].Path
	if slices.ContainsFunc(a.Files[1:], func(f filetree.File) bool { return !project.Within(f.Path, first) }) {
		return ""
	}
	return first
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
			return changedError(s.Path)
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
		return changedError(cmp.Or(changed, s.dir))
	}
	return nil
}
