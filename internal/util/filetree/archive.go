package filetree

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
)

var (
	errNoArchive  = errors.New("it is not a tar archive, whether plain or compressed with gzip, Zstandard or bzip2")
	errIncomplete = errors.New("the archive is incomplete: create or copy it again")
	// errLargeHeader is usually due to the list of a file's holes.
	errLargeHeader = errors.New("an entry's header is too large: pack the files without --sparse")
)

// endMarkerSize is the number of zeros that end a tar archive.
const endMarkerSize = 1024

// Archive reads a tar archive as a tree.
type Archive struct {
	// Files lists the entries that were read, and the directories that they imply.
	Files []File
	// HasTop is true if the archive has an entry for its top directory. Absolute is true if a name began with a slash, which is removed.
	HasTop, Absolute bool
	// AppleDoubles counts the entries that were left out, because the tar of macOS has added them.
	AppleDoubles int

	// dir is the directory of the archive that becomes the top.
	dir     string
	input   *countingReader
	entries *tar.Reader
	// next is the entry to read, or nil at the end.
	next *tar.Header
	// positions has the index of each path in Files.
	positions map[string]int
	// omitted has the type of each entry that was left out, by its path.
	omitted map[string]byte
}

type countingReader struct {
	from  io.Reader
	count int64
	// err is the result of the last read.
	err error
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.count, r.err = r.count+int64(n), err
	return n, err
}

// OpenArchive reads the first header of a tar archive, which may be compressed. The tree is what the archive has in
// a directory, which is Top for all of it.
func OpenArchive(r io.Reader, dir string) (*Archive, error) {
	plain, err := decompress(bufio.NewReaderSize(r, bufferSize))
	if err != nil {
		return nil, err
	}
	a := &Archive{dir: CleanName(dir), input: &countingReader{from: plain}, positions: map[string]int{}, omitted: map[string]byte{}}
	a.entries = tar.NewReader(a.input)
	if err := a.advance(); errors.Is(err, errLargeHeader) {
		return nil, err
	} else if err != nil {
		return nil, errNoArchive
	}
	if a.next == nil {
		return nil, errors.New("the archive has no entries")
	}
	return a, nil
}

// advance reads a header. Unlike package tar, it requires the end marker, because a pipe can break between two entries.
func (a *Archive) advance() (err error) {
	if _, err := io.Copy(io.Discard, a.entries); err != nil {
		return err
	}
	before := a.input.count
	a.next, err = a.entries.Next()
	switch {
	case err != nil && a.input.err == nil && !errors.Is(err, io.EOF) && !errors.Is(err, tar.ErrHeader): // Package tar does not export that error.
		return errLargeHeader
	case !errors.Is(err, io.EOF):
		return err
	case a.input.count-before < endMarkerSize:
		return errIncomplete
	}
	_, err = io.Copy(zerosOnly{}, a.input) // This also verifies the checksum of a compressed archive.
	return err
}

// zerosOnly accepts the padding of an archive.
type zerosOnly struct{}

func (zerosOnly) Write(p []byte) (int, error) {
	if len(bytes.TrimLeft(p, "\x00")) > 0 {
		return 0, errors.New("further data follows the end of the archive")
	}
	return len(p), nil
}

// Read fills Files, and calls a function for each file that has content, which may add to the file. If a path is repeated, its last content counts.
func (a *Archive) Read(visit func(*File, io.Reader) error) error {
	for a.next != nil {
		err := a.readNext(visit)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return errIncomplete
		}
		if err != nil {
			return err
		}
	}
	if len(a.Files) == 0 && a.dir != Top {
		return fmt.Errorf("it has no directory %q", a.dir)
	}
	return Check(a.Files)
}

// CleanName returns the name of an entry relative to the top of its archive.
func CleanName(name string) string { return path.Clean(strings.TrimLeft(name, "/")) }

// below returns the path of an entry in the tree, and false if the entry is outside of the selected directory.
func (a *Archive) below(name string) (string, bool) {
	switch name = CleanName(name); {
	case a.dir == Top:
		return name, true
	case name == a.dir:
		return Top, true
	}
	return strings.CutPrefix(name, a.dir+"/")
}

// appleDoubleMagic begins the file in which the tar of macOS stores the extended attributes of the next entry.
const appleDoubleMagic = "\x00\x05\x16\x07"

// maxAppleDouble is more than the tar of macOS accepts in such a file.
const maxAppleDouble = 16 << 20

// readNext reads one entry, and the following header. Samba and Netatalk also write AppleDouble files, and those are data.
func (a *Archive) readNext(visit func(*File, io.Reader) error) error {
	h := a.next
	name, selected := a.below(h.Name)
	if !selected {
		return a.advance()
	}
	dir, base := path.Split(CleanName(h.Name))
	companion, mayBeAdded := strings.CutPrefix(base, "._")
	if !mayBeAdded || h.Typeflag != tar.TypeReg || h.Size > maxAppleDouble {
		if err := a.readEntry(h, name, a.entries, visit); err != nil {
			return err
		}
		return a.advance()
	}
	content, err := io.ReadAll(a.entries)
	if err == nil {
		err = a.advance()
	}
	if err != nil {
		return err
	}
	if bytes.HasPrefix(content, []byte(appleDoubleMagic)) && a.next != nil && CleanName(a.next.Name) == path.Join(dir, companion) {
		a.AppleDoubles++
		a.omitted[name] = h.Typeflag
		return nil
	}
	return a.readEntry(h, name, bytes.NewReader(content), visit)
}

// readEntry adds an entry to the tree under a name.
func (a *Archive) readEntry(h *tar.Header, name string, content io.Reader, visit func(*File, io.Reader) error) error {
	f := File{Path: name, Mode: h.FileInfo().Mode() & modeBits &^ fs.ModeType, UID: h.Uid, GID: h.Gid, ModTime: h.ModTime.UnixNano()}
	kept, err := a.setType(&f, h, content)
	if err == nil && kept && f.Mode.Type() != fs.ModeSymlink && len(h.PAXRecords) > 0 {
		var values map[string]string
		values, err = archivedAttributes(h.PAXRecords)
		f.setAttributes(values)
	}
	if err != nil {
		return fmt.Errorf("the entry %.200q cannot be used, because %w", h.Name, err)
	}
	switch err := f.CheckLimits(len(a.Files) + len(a.omitted)); {
	case err != nil:
		return err
	case !kept:
		a.omitted[name] = h.Typeflag
		return nil
	case !isInside(f.Path):
		return fmt.Errorf("the entry %q is outside of the archive's directory", h.Name)
	case f.Path == Top && !f.Mode.IsDir():
		return fmt.Errorf("the entry %q is not a directory", h.Name)
	case f.HardLink == f.Path: // GNU tar stores a repeated argument in this way.
		return nil
	case f.HasContent():
		if err := visit(&f, content); err != nil {
			return err
		}
	}
	a.HasTop = a.HasTop || f.Path == Top
	a.Absolute = a.Absolute || path.IsAbs(h.Name)
	a.add(f)
	return nil
}

// These types are those of GNU tar for a directory with the list of its files, and for the archive's label.
const typeListedDir, typeLabel = 'D', 'V'

// setType completes a file from the type of its entry. It returns false if a tree leaves the entry out.
func (a *Archive) setType(f *File, h *tar.Header, content io.Reader) (kept bool, _ error) {
	switch h.Typeflag {
	case tar.TypeDir:
		f.Mode |= fs.ModeDir
		return true, checkListing(strings.NewReader(h.PAXRecords["GNU.dumpdir"]))
	case typeListedDir:
		f.Mode |= fs.ModeDir
		return true, checkListing(content)
	case tar.TypeSymlink:
		f.Mode |= fs.ModeSymlink
		f.Link = h.Linkname
		return true, nil
	case tar.TypeLink:
		return a.setHardLink(f, h.Linkname)
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		f.Size = h.Size
		return path.Base(f.Path) != ".DS_Store", nil
	case tar.TypeFifo, tar.TypeChar, tar.TypeBlock, tar.TypeXGlobalHeader, typeLabel:
		return false, nil
	}
	return false, fmt.Errorf("it has the unknown type %q", h.Typeflag)
}

// setHardLink also accepts further names of symbolic links and of omitted files, which `cp -al` and `rsync --link-dest` create.
func (a *Archive) setHardLink(f *File, target string) (kept bool, _ error) {
	first, selected := a.below(target)
	if !selected {
		return false, fmt.Errorf("it is a hard link to %.200q, which is outside of %q", target, a.dir)
	}
	if kind, omitted := a.omitted[first]; omitted && (kind != tar.TypeReg || path.Base(first) == path.Base(f.Path)) {
		return false, nil
	}
	if i, known := a.positions[first]; known && a.Files[i].Link != "" {
		f.Mode, f.Link = a.Files[i].Mode, a.Files[i].Link
	} else {
		f.HardLink = first
	}
	return true, nil
}

// checkListing reads the list of a directory's files that --listed-incremental adds. A letter precedes each name, and says
// whether the archive has that file.
func checkListing(list io.Reader) error {
	for names := bufio.NewReaderSize(list, 2*MaxName); ; {
		name, err := names.ReadSlice(0)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if lacking, found := bytes.CutPrefix(name, []byte("N")); found {
			return fmt.Errorf("the archive lacks its file %q, as an incremental backup does: use a full backup", bytes.TrimSuffix(lacking, []byte{0}))
		}
		if err != nil {
			return err
		}
	}
}

// add gives the directories that have no entry the owner of their first file.
func (a *Archive) add(f File) {
	if i, repeated := a.positions[f.Path]; repeated {
		a.Files[i] = f
		return
	}
	if _, known := a.positions[path.Dir(f.Path)]; !known && f.Path != Top {
		a.add(File{Path: path.Dir(f.Path), Mode: fs.ModeDir | 0o755, UID: f.UID, GID: f.GID, ModTime: f.ModTime})
	}
	a.positions[f.Path] = len(a.Files)
	a.Files = append(a.Files, f)
}
