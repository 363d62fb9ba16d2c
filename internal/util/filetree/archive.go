package filetree

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
)

var (
	errNoArchive  = errors.New("it is no tar archive, with or without gzip")
	errIncomplete = errors.New("the archive is incomplete")
)

// endMarkerSize is the number of zeros that end a tar archive.
const endMarkerSize = 1024

// Archive reads a tar archive as a tree.
type Archive struct {
	// Files lists the entries that were read, and the directories that they imply.
	Files []File
	// HasTop is true if the archive has an entry for its top directory.
	HasTop bool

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

// OpenArchive reads the first header of a tar archive, which may be compressed with gzip.
func OpenArchive(r io.Reader) (*Archive, error) {
	buffered := bufio.NewReaderSize(r, bufferSize)
	a := &Archive{input: &countingReader{from: buffered}, positions: map[string]int{}}
	magic, err := buffered.Peek(2)
	if errors.Is(err, io.EOF) {
		return nil, errors.New("it is empty")
	}
	if string(magic) == "\x1f\x8b" {
		a.input.from, err = gzip.NewReader(buffered)
	}
	if err != nil {
		return nil, err
	}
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
	_, err = io.Copy(zerosOnly{}, a.input) // This also verifies the checksum of gzip.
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

// Read fills Files, and calls a function for each file that has content. If a path is repeated, its last content counts.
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
	return Check(a.Files)
}

func (a *Archive) readEntry(visit func(*File, io.Reader) error) error {
	h := a.next
	f := File{Path: path.Clean(h.Name), Mode: h.FileInfo().Mode() & modeBits &^ fs.ModeType, UID: h.Uid, GID: h.Gid, ModTime: h.ModTime.UnixNano()}
	switch h.Typeflag {
	case tar.TypeDir:
		f.Mode |= fs.ModeDir
	case tar.TypeSymlink:
		f.Mode |= fs.ModeSymlink
		f.Link = h.Linkname
	case tar.TypeLink:
		f.HardLink = path.Clean(h.Linkname)
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		f.Size = h.Size
	case tar.TypeFifo, tar.TypeChar, tar.TypeBlock, tar.TypeXGlobalHeader:
		return nil
	default:
		return fmt.Errorf("the entry %q has the unknown type %q", h.Name, h.Typeflag)
	}
	if !isInside(f.Path) || f.Path == Top && !f.Mode.IsDir() {
		return fmt.Errorf("the entry %q is outside of the archive's directory", h.Name)
	}
	if f.HardLink == f.Path { // GNU tar stores a repeated argument in this way.
		return nil
	}
	a.HasTop = a.HasTop || f.Path == Top
	a.add(f)
	if !f.HasContent() {
		return nil
	}
	return visit(&f, a.entries)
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
