//go:build linux

// Package disk copies a container image's file system to a disk, so that a guest's changes outlive its
// container. It also extracts the disk from a virtual machine image.
package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// Dirs are the top-level directories that are copied. A provider mounts each copy at its original
// path.
var Dirs = []string{"bin", "etc", "home", "lib", "lib64", "opt", "root", "sbin", "srv", "usr", "var"}

// filledFile marks a complete copy. Its name does not collide with any of Dirs.
const filledFile = ".infra-guest-filled"

// Fill copies a file system to a disk. The argument root is the top directory of the file system.
// Fill does nothing if a complete copy exists, and starts over if an earlier copy was interrupted.
//
// The argument onlyRoot means that the superuser is the only user and has no capabilities. In that
// case, the superuser owns all copied files, and unreadable files are copied as empty files.
func Fill(root, disk string, onlyRoot bool) error {
	filled := filepath.Join(disk, filledFile)
	if _, err := os.Lstat(filled); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	c := &copier{root: root, disk: disk, onlyRoot: onlyRoot, links: map[uint64]string{}}
	for _, name := range Dirs {
		if err := os.RemoveAll(filepath.Join(disk, name)); err != nil {
			return err
		}
		if err := c.top(name); err != nil {
			return err
		}
	}
	d, err := os.Open(disk)
	if err != nil {
		return err
	}
	if err := errors.Join(unix.Syncfs(int(d.Fd())), d.Close()); err != nil {
		return err
	}
	return atomicfile.Write(filled, nil, 0o400)
}

// top copies a top-level directory. If the directory is a symbolic link, the copy is a
// relative link within the disk. If the image lacks the directory, an empty one is created, because
// the provider mounts every directory in Dirs.
func (c *copier) top(name string) error {
	from, to := filepath.Join(c.root, name), filepath.Join(c.disk, name)
	info, err := os.Lstat(from)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return os.Mkdir(to, 0o755) //nolint:gosec // the standard mode
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return os.Symlink(strings.TrimPrefix(target, "/"), to)
	}
	c.device = statOf(info).Dev
	return filepath.WalkDir(from, c.entry)
}
