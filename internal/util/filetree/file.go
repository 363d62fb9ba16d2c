// Package filetree lists the files of a directory or a tar archive, as a Linux machine would store them.
package filetree

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// Top is the path of a tree's first entry. It is a regular file if the tree is only that file.
const Top = "."

// modeBits are the bits of a mode that a tree keeps.
const modeBits = fs.ModeDir | fs.ModeSymlink | fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky

// File is a directory, a symbolic link or a regular file. Stored lists depend on the names of its fields.
type File struct {
	// Path is relative to the tree, and has slashes. It need not be valid UTF-8.
	Path     string
	Mode     fs.FileMode
	UID, GID int
	// Size is 0 unless the file is regular.
	Size int64
	// The times are in nanoseconds since 1970. ChangeTime is 0 on Windows and in an archive.
	ModTime, ChangeTime int64
	// Link is the target of a symbolic link. HardLink is the path of an earlier name of the same regular file.
	Link, HardLink string
	// Digest is the result of Hash, or empty if nobody has read the file.
	Digest string
	// Holes is how many bytes of Size need no space on a disk. Walk sets neither Holes nor Attributes: see Examine.
	Holes int64
	// Attributes has the access control lists (ACLs) and the extended attributes of users, sorted by name. Linux shows the mask of an
	// ACL as the group's permissions. Mode has only what the group itself may do, so it is also safe without the ACL.
	Attributes []Attribute
}

// HasContent reports whether a file is the first name of a regular file.
func (f *File) HasContent() bool { return f.Mode.IsRegular() && f.HardLink == "" }

// LooksLike reports whether two files have the same size and the same times.
func (f *File) LooksLike(other *File) bool {
	return f.Size == other.Size && f.ModTime == other.ModTime && f.ChangeTime == other.ChangeTime
}

// DiskSize estimates the bytes that a file occupies.
func (f *File) DiskSize() int64 {
	if f.HardLink != "" {
		return 0
	}
	return ((f.Size-f.Holes)/blockSize + 1) * blockSize
}

// Check returns an error unless the files are within the limits, and can be created in order without leaving their tree.
func Check(files []File) error {
	if len(files) == 0 || files[0].Path != Top || files[0].Mode.Type() == fs.ModeSymlink || files[0].HardLink != "" {
		return errors.New("the list does not begin with a directory or a file")
	}
	earlier, children := map[string]*File{Top: &files[0]}, map[string]int{}
	for i := 1; i < len(files); i++ {
		if err := files[i].CheckLimits(i); err != nil {
			return err
		}
		dir := path.Dir(files[i].Path)
		if children[dir]++; children[dir] > maxChildren {
			return fmt.Errorf("the directory %.100q has more than %d entries, which no backup holds: spread them over subdirectories", dir, maxChildren)
		}
		if err := checkEntry(&files[i], earlier[dir], earlier[files[i].HardLink]); err != nil {
			return err
		}
		if earlier[files[i].Path] != nil {
			return fmt.Errorf("the entry %q is repeated", files[i].Path)
		}
		earlier[files[i].Path] = &files[i]
	}
	return nil
}

// checkEntry checks a file, given its directory and the target of its hard link. Both can be nil.
func checkEntry(f, parent, first *File) error {
	switch {
	case !isInside(f.Path):
		return fmt.Errorf("the entry %q is outside of its directory", f.Path)
	case parent == nil || !parent.Mode.IsDir():
		return fmt.Errorf("the entry %q is below a link or a file", f.Path)
	case f.HardLink != "" && (first == nil || !first.HasContent()):
		return fmt.Errorf("the entry %q is a hard link to %q, which is no earlier file", f.Path, f.HardLink)
	case f.Mode.Type() == fs.ModeSymlink && f.Link == "":
		return fmt.Errorf("the link %q has no valid target", f.Path)
	}
	return nil
}

func isInside(name string) bool { return fs.ValidPath(strings.ToValidUTF8(name, "?")) }
