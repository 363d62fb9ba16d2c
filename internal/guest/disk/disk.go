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

// Dirs are the directories at the root of a system that are copied. A provider mounts each
// at its place.
var Dirs = []string{"bin", "etc", "home", "lib", "lib64", "opt", "root", "sbin", "srv", "usr", "var"}

// filledFile is there once everything is. Its name is no directory's.
const filledFile = ".infra-guest-filled"

// Fill copies the system below root to a disk, once: it does nothing where that was done, and
// begins anew where it was interrupted. Where root is alone, and has no capabilities, the copy is all
// its own, and what it may not read is empty there.
func Fill(root, disk string, alone bool) error {
	filled := filepath.Join(disk, filledFile)
	if _, err := os.Lstat(filled); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	c := &copier{root: root, disk: disk, alone: alone, links: map[uint64]string{}}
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

// top copies a directory at the root. One that is a link stays one within the disk; one that
// the image lacks is made, for it is mounted all the same.
func (c *copier) top(name string) error {
	from, to := filepath.Join(c.root, name), filepath.Join(c.disk, name)
	info, err := os.Lstat(from)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return os.Mkdir(to, 0o755) //nolint:gosec // as in any system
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
