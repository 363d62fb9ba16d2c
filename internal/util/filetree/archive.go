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
	errIncomplete = errors.New("the archive is incomplete")
)

// endMarkerSize is the number of zeros that end a tar archive.
const endMarkerSize = 1024

// Archive reads a tar archive as a tree.
type Archive struct {
	// Files lists the entries that were read, and the directories that they imply.
	Files []File
	// HasTop is true if the archive has an entry for its top directory. Absolute is true if a name began with a slash, which is removed.
	HasTop, Absolute bool

	// dir is the directory of the archive that becomes the top.
	dir     string
	input   *countingReader
	entries *tar.Reader
	// next is the entry to read, or nil at the end.
	next *tar.Header
	// positions has the index of each path in Files.
	positions map[string]int
}

type countingReader struct {
	from  io.Reader
	count int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.count += int64(n)
	return n, err
}

// OpenArchive reads the first header of a tar archive, which may be compressed. The tree is what the archive has in
// a directory, which is Top for all of it.
func OpenArchive(r io.Reader, dir string) (*Archive, error) {
	input := bufio.NewReaderSize(r, bufferSize)
	plain, err := decompress(input)
	if err != nil {
		return nil, err
	}
	a := &Archive{dir: CleanName(dir), input: &countingReader{from: padded{plain: plain, compressed: input}}, positions: map[string]int{}}
	a.entries = tar.NewReader(a.input)
	if a.advance() != nil {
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
		err := a.readEntry(visit)
		if err == nil {
			err = a.advance()
		}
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

// appleDoubleMagic begins the file in which the tar of macOS stores the extended attributes of another one.
const appleDoubleMagic = "\x00\x05\x16\x07"

// content returns the content of the present entry, or nil if macOS has added that entry.
func (a *Archive) content(name string) io.Reader {
	switch base := path.Base(name); {
	case base == ".DS_Store":
		return nil
	case !strings.HasPrefix(base, "._"):
		return a.entries
	}
	content := bufio.NewReader(a.entries)
	if start, _ := content.Peek(len(appleDoubleMagic)); string(start) == appleDoubleMagic { // The next read repeats an error.
		return nil
	}
	return content
}

func (a *Archive) readEntry(visit func(*File, io.Reader) error) error {
	h := a.next
	name, selected := a.below(h.Name)
	if !selected {
		return nil
	}
	f := File{Path: name, Mode: h.FileInfo().Mode() & modeBits &^ fs.ModeType, UID: h.Uid, GID: h.Gid, ModTime: h.ModTime.UnixNano()}
	switch h.Typeflag {
	case tar.TypeDir:
		f.Mode |= fs.ModeDir
	case tar.TypeSymlink:
		f.Mode |= fs.ModeSymlink
		f.Link = h.Linkname
	case tar.TypeLink:
		if f.HardLink, selected = a.below(h.Linkname); !selected {
			return fmt.Errorf("the entry %q is a hard link to %q, which is outside of %q", h.Name, h.Linkname, a.dir)
		}
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		f.Size = h.Size
	case tar.TypeFifo, tar.TypeChar, tar.TypeBlock, tar.TypeXGlobalHeader:
		return nil
	default:
		return fmt.Errorf("the entry %q has the unknown type %q", h.Name, h.Typeflag)
	}
	if !isInside(f.Path) {
		return fmt.Errorf("the entry %q is outside of the archive's directory", h.Name)
	}
	if f.Path == Top && !f.Mode.IsDir() {
		return fmt.Errorf("the entry %q is not a directory", h.Name)
	}
	if f.HardLink == f.Path { // GNU tar stores a repeated argument in this way.
		return nil
	}
	f.applyArchivedACL(h.PAXRecords)
	if f.HasContent() {
		content := a.content(f.Path)
		if content == nil {
			return nil
		}
		if err := visit(&f, content); err != nil {
			return err
		}
	}
	a.HasTop = a.HasTop || f.Path == Top
	a.Absolute = a.Absolute || path.IsAbs(h.Name)
	a.add(f)
	return nil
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
