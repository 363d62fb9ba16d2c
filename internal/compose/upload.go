package compose

import (
	"archive/tar"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// maxUploadBytes limits the mounted files in a Secret before compression. It is less than the runner compares.
	maxUploadBytes = 16 << 20
	maxID          = project.MaxOwner
)

// upload is a mount that comes from the user's machine.
type upload struct {
	// written is the path as the Compose file has it.
	written string
	// local is the absolute path. If it is empty, inline is a file without a name.
	local  string
	inline entry
}

// entry is a file, a directory or a link in the archive.
type entry struct {
	header  tar.Header
	content []byte
}

func file(name string, mode int64, content []byte) entry {
	return entry{tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: int64(len(content))}, content}
}

// listing has the files of an upload that may fit into the Secret.
type listing struct {
	project.Target
	// dir is the upload's path without symbolic links.
	dir   string
	files []filetree.File
	// packedSize is the number of bytes that the files add to the archive before compression.
	packedSize int64
}

// list returns the files of the upload at a path below root. It leaves out the uploads
// inside that one, and finds nothing if the path does not exist. It stops above maxUploadBytes.
func (p *Project) list(below string) (l *listing, err error) {
	const headerSize = 512
	l = &listing{Target: p.mountTarget(below)}
	l.Version = 1
	l.dir, err = filepath.EvalSymlinks(p.uploads[below].local) // Docker also follows a link at the source.
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	} else if err != nil {
		return nil, err
	}
	err = filetree.Walk(l.dir, l.Omits, func(f filetree.File) error {
		filetree.Examine(filepath.Join(l.dir, f.Path), &f)
		if err := f.CheckLimits(len(l.files)); err != nil {
			return fmt.Errorf("%s: %w", project.MountName(below), err)
		}
		l.files = append(l.files, f)
		l.packedSize += headerSize + f.Size
		if f.HasContent() {
			l.MinSize += f.Size
		}
		if l.packedSize > maxUploadBytes {
			return fs.SkipAll
		}
		return nil
	})
	return l, err
}

func filesWithACL(listings []*listing) (names []string) {
	for _, l := range listings {
		for i := range l.files {
			if slices.ContainsFunc(l.files[i].Attributes, filetree.Attribute.IsACL) {
				names = append(names, project.MountName(path.Join(l.Path, l.files[i].Path)))
			}
		}
	}
	return names
}

// mountTarget describes the upload at a path below root, with the Version 0.
func (p *Project) mountTarget(below string) project.Target {
	return project.Target{Path: below, Nested: p.nestedIn(below), Repositories: p.repositoriesIn(below)}
}

// repositoriesIn returns the paths in an upload at which the project's directory or one of its parents can have a .git. It does not check
// whether they exist, so that every checkout gives the same revision. Any other repository is data.
func (p *Project) repositoriesIn(below string) []string {
	found := sets.New[string]()
	add := func(mount, dir string) {
		relative, err := filepath.Rel(mount, dir)
		if err != nil || mount == "" || !filepath.IsLocal(relative) {
			return
		}
		for found.Insert(".git"); relative != "."; relative = filepath.Dir(relative) {
			found.Insert(filepath.ToSlash(relative) + "/.git")
		}
	}
	add(p.LocalPath(below), p.model.WorkingDir)
	mount, _ := filepath.EvalSymlinks(p.LocalPath(below)) // A missing mount has no repository.
	if dir, err := filepath.EvalSymlinks(p.model.WorkingDir); err == nil {
		add(mount, dir)
	}
	return slices.Sorted(maps.Keys(found))
}

// nestedIn returns the other uploads in an upload, relative to it.
func (p *Project) nestedIn(below string) (nested []string) {
	for _, other := range slices.Sorted(maps.Keys(p.uploads)) {
		if relative, found := strings.CutPrefix(other, below+"/"); found {
			nested = append(nested, relative)
		}
	}
	return nested
}

// read returns the entries of the archive for a listing.
func (l *listing) read() (entries []entry, err error) {
	for i := range l.files {
		f := &l.files[i]
		e := entry{header: headerOf(f)}
		e.header.Name = path.Join("files", l.Path, f.Path)
		if f.Mode.IsRegular() {
			if e.content, err = os.ReadFile(filepath.Join(l.dir, f.Path)); err != nil {
				return nil, err
			}
		}
		e.header.Size = int64(len(e.content))
		entries = append(entries, e)
	}
	return entries, nil
}

// headerOf keeps the numeric owner, because a container that runs as the user must be able to read the file.
func headerOf(f *filetree.File) tar.Header {
	h := tar.Header{Typeflag: tar.TypeReg, Linkname: f.Link, Mode: int64(f.Mode.Perm())}
	switch f.Mode.Type() {
	case fs.ModeDir:
		h.Typeflag = tar.TypeDir
	case fs.ModeSymlink:
		h.Typeflag = tar.TypeSymlink
	}
	for flag, bit := range map[fs.FileMode]int64{fs.ModeSetuid: 0o4000, fs.ModeSetgid: 0o2000, fs.ModeSticky: 0o1000} {
		if f.Mode&flag != 0 {
			h.Mode |= bit
		}
	}
	if max(f.UID, f.GID) <= maxID {
		h.Uid, h.Gid = f.UID, f.GID
	}
	return h
}

// listUploads lists the mounts that are neither skipped nor known to be large, the largest first.
func (p *Project) listUploads(s *Settings) (listings []*listing, _ error) {
	for _, below := range slices.Sorted(maps.Keys(p.uploads)) {
		large := slices.ContainsFunc(s.Transfers.Targets, func(t project.Target) bool { return t.Path == below })
		if large || p.uploads[below].local == "" || p.isSkipped(s, below) {
			continue
		}
		l, err := p.list(below)
		if err != nil {
			return nil, p.unreadable(below, err)
		}
		if len(l.files) > 0 {
			listings = append(listings, l)
		}
	}
	slices.SortStableFunc(listings, func(a, b *listing) int { return cmp.Compare(b.packedSize, a.packedSize) })
	return listings, nil
}

func (p *Project) unreadable(below string, err error) error {
	if _, isAccess := errors.AsType[*fs.PathError](err); !isAccess {
		return fmt.Errorf("%s: %w", p.source, err)
	}
	written := p.uploads[below].written
	return fmt.Errorf("%s: %w; run the command as a user who can read it, or to start without the contents of %s, add --skip-mount %s",
		p.source, err, written, printable.ShellQuote(written))
}

// readUploads returns the listed and the inline uploads, and the file "mounts".
func (p *Project) readUploads(listings []*listing) (all []entry, err error) {
	contents := map[string][]entry{}
	for _, l := range listings {
		if contents[l.Path], err = l.read(); err != nil {
			return nil, p.unreadable(l.Path, err)
		}
	}
	var mounts []string
	for _, below := range slices.Sorted(maps.Keys(p.uploads)) {
		entries, sum := contents[below], "-"
		if u := p.uploads[below]; u.local == "" {
			u.inline.header.Name = "files/" + below
			entries = []entry{u.inline}
		}
		if len(entries) > 0 {
			hash := sha256.New()
			if err := writeArchive(hash, entries); err != nil {
				return nil, err
			}
			sum = hex.EncodeToString(hash.Sum(nil))
		}
		all = append(all, entries...)
		mounts = append(mounts, mountKey(below)+" "+sum+" "+below)
	}
	return append(all, lines("mounts", mounts)), nil
}

func mountKey(below string) string { return (&project.Target{Path: below}).Key() }

func writeArchive(w io.Writer, entries []entry) error {
	archive := tar.NewWriter(w)
	for i := range entries {
		if err := archive.WriteHeader(&entries[i].header); err != nil {
			return err
		}
		if _, err := archive.Write(entries[i].content); err != nil {
			return err
		}
	}
	return archive.Close()
}
