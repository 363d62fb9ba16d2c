package filetree

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// inode identifies a file that has several names.
type inode struct{ device, number uint64 }

type walker struct {
	top   string
	skip  func(path string) bool
	visit func(File) error
	// names has the first path of each file with several names.
	names map[inode]string
}

// Walk visits a tree in lexical order, with each directory before its contents. It leaves out sockets, pipes, devices and the
// paths that skip selects. It follows no symbolic link. To end the walk without an error, visit returns fs.SkipAll.
func Walk(top string, skip func(path string) bool, visit func(File) error) error {
	w := &walker{top: top, skip: skip, visit: visit, names: map[inode]string{}}
	if err := w.walk(Top, nil); !errors.Is(err, fs.SkipAll) {
		return err
	}
	return nil
}

func (w *walker) walk(name string, parents []fs.FileInfo) error {
	local := filepath.Join(w.top, name)
	info, err := os.Lstat(local)
	if err == nil && info.Mode()&fs.ModeIrregular != 0 {
		info, err = followJunction(local, parents)
	}
	if err != nil || info.Mode()&(fs.ModeSocket|fs.ModeNamedPipe|fs.ModeDevice) != 0 {
		return err
	}
	f, err := w.describe(name, local, info)
	if err != nil {
		return err
	}
	if err := w.visit(f); err != nil || !info.IsDir() {
		return err
	}
	entries, err := os.ReadDir(local)
	if err != nil {
		return err
	}
	parents = append(parents, info)
	for _, e := range entries {
		if child := path.Join(name, e.Name()); !w.skip(child) {
			if err := w.walk(child, parents); err != nil {
				return err
			}
		}
	}
	return nil
}

// followJunction describes what a junction or a cloud file of Windows stands for, because Linux has neither.
func followJunction(local string, parents []fs.FileInfo) (fs.FileInfo, error) {
	info, err := os.Stat(local)
	if err == nil && slices.ContainsFunc(parents, func(parent fs.FileInfo) bool { return os.SameFile(parent, info) }) {
		return nil, fmt.Errorf("the junction %s leads to a directory that contains it", local)
	}
	return info, err
}

func (w *walker) describe(name, local string, info fs.FileInfo) (File, error) {
	f, shared := describe(info)
	f.Path = name
	switch {
	case f.Mode.Type() == fs.ModeSymlink:
		target, err := os.Readlink(local)
		f.Link = filepath.ToSlash(target)
		return f, err
	case f.Mode.IsRegular() && shared != inode{}:
		f.HardLink = w.names[shared]
		w.names[shared] = cmp.Or(f.HardLink, name)
	}
	return f, nil
}

// minSparseSize is the size below which the holes of a file do not matter.
const minSparseSize = 1 << 20

// Examine adds the holes and the attributes to a file that Walk has visited.
func Examine(local string, f *File) {
	if f.Mode.Type() != fs.ModeSymlink {
		f.setAttributes(readAttributes(local))
	}
	if f.HasContent() && f.Size >= minSparseSize {
		f.Holes = countHoles(local, f.Size)
	}
}

// Stat returns the mode, the owner, the size and the times of a file. It follows symbolic links.
func Stat(local string) (File, error) {
	info, err := os.Stat(local)
	if err != nil {
		return File{}, err
	}
	f, _ := describe(info)
	return f, nil
}

// describe also returns the inode if it has several names.
func describe(info fs.FileInfo) (File, inode) {
	f := File{Mode: info.Mode() & modeBits, ModTime: info.ModTime().UnixNano()}
	if f.Mode.IsRegular() {
		f.Size = info.Size()
	}
	shared := addSystemFields(&f, info)
	return f, shared
}
