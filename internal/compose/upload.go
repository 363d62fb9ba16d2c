package compose

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

const (
	// maxUploadBytes limits the mounted files before compression. It is less than the runner compares.
	maxUploadBytes = 16 << 20
	// maxID is the highest owner that every guest can represent.
	maxID = 65535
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

// read returns the entries of the upload at a path below root, and their size. It leaves out the uploads
// inside that one, and returns nothing if the path does not exist. It stops reading above maxUploadBytes.
func (p *Project) read(below string) (entries []entry, size int64, _ error) {
	u := p.uploads[below]
	if u.local == "" {
		u.inline.header.Name = "files/" + below
		return []entry{u.inline}, u.inline.header.Size, nil
	}
	start, err := filepath.EvalSymlinks(u.local) // Docker also follows a link at the source.
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	err = filepath.WalkDir(start, func(local string, d fs.DirEntry, err error) error {
		name := path.Join(below, filepath.ToSlash(strings.TrimPrefix(local, start)))
		switch nested := name != below && p.uploads[name] != nil; {
		case nested && d.IsDir():
			return fs.SkipDir
		case err != nil:
			return err
		case nested || d.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0: // Sockets and devices are not data.
			return nil
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if size += info.Size(); size > maxUploadBytes {
			return fs.SkipAll
		}
		e, err := readEntry("files/"+name, local, info)
		entries = append(entries, e)
		return err
	})
	return entries, size, err
}

// readEntry keeps the numeric owner, because a container that runs as the user must be able to read the file.
func readEntry(name, local string, info fs.FileInfo) (e entry, err error) {
	var target string
	if info.Mode().IsRegular() {
		e.content, err = os.ReadFile(local)
	} else if !info.IsDir() {
		target, err = os.Readlink(local)
	}
	if err != nil {
		return e, err
	}
	h, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return e, err
	}
	e.header = tar.Header{Typeflag: h.Typeflag, Name: name, Linkname: h.Linkname, Mode: h.Mode, Size: int64(len(e.content))}
	if runtime.GOOS == "windows" && !info.IsDir() { // Docker makes every file executable there. MySQL ignores a file that all can write.
		e.header.Mode = 0o755
	}
	if max(h.Uid, h.Gid) <= maxID {
		e.header.Uid, e.header.Gid = h.Uid, h.Gid
	}
	return e, nil
}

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

// tooLarge names the largest uploads, given their sizes by path below root.
func (p *Project) tooLarge(sizes map[string]int64) error {
	largest := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) })
	if len(largest) == 0 {
		return fmt.Errorf("%s: the project does not fit into a Secret, which holds 1 MiB: shorten its environment", p.source)
	}
	var names []string
	for _, below := range largest[:min(len(largest), 3)] {
		size := units.FormatSize(sizes[below])
		if sizes[below] > maxUploadBytes {
			size = "more than " + units.FormatSize(maxUploadBytes)
		}
		names = append(names, fmt.Sprintf("%s (%s)", p.uploads[below].written, size))
	}
	return fmt.Errorf("%s: the project does not fit into a Secret, which holds 1 MiB after compression; its largest mounts are %s; "+
		"to start without the contents of one, add --skip-mount %s", p.source, strings.Join(names, ", "), printable.ShellQuote(p.uploads[largest[0]].written))
}
