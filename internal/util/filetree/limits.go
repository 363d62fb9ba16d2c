package filetree

import (
	"fmt"
	"path"
	"strings"
)

// These limits apply to all data of a guest, because no backup holds more.
const (
	// MaxEntries limits the number of files, directories and links.
	MaxEntries = 2_000_000
	// MaxDepth limits the number of names in an absolute path.
	MaxDepth = 512
	// MaxName limits the bytes of the name of a file or of an extended attribute.
	MaxName = 255
	// MaxAttribute limits the bytes of an extended attribute's value.
	MaxAttribute = 64 << 10
)

// maxChildren limits the entries of one directory, because a backup has 64 MiB for their metadata.
const maxChildren = 200_000

// A path in a tree leaves room for the directory that has the tree in a guest.
const maxLevels, maxPath = MaxDepth - 32, 3500

// CheckLimits returns an error if a guest could not store a file, or could not back it up. The position counts the earlier files of its tree.
func (f *File) CheckLimits(position int) error {
	switch {
	case position >= MaxEntries:
		return fmt.Errorf("it has more than %d files and directories, which no backup holds: pack some of them into an archive", MaxEntries)
	case strings.Count(f.Path, "/") >= maxLevels:
		return fmt.Errorf("the entry %.100q has more than %d levels of directories, which no backup holds: move it up", f.Path, maxLevels)
	case len(f.Path) > maxPath || len(f.Link) > maxPath:
		return fmt.Errorf("the entry %.100q has a path of more than %d bytes: shorten it", f.Path, maxPath)
	case len(path.Base(f.Path)) > MaxName:
		return fmt.Errorf("the entry %.100q has a name of more than %d bytes: shorten it", f.Path, MaxName)
	}
	for _, a := range f.Attributes {
		if len(a.Name) > MaxName || len(a.Value) > MaxAttribute {
			return fmt.Errorf("the entry %.100q has the extended attribute %.100q, which is too large for Linux: remove it", f.Path, a.Name)
		}
	}
	return nil
}
