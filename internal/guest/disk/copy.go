//go:build linux

package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// capabilities is the extended attribute that stores a program's file capabilities.
const capabilities = "security.capability"

// copier holds the state of a copy in progress.
type copier struct {
	root, disk string
	onlyRoot   bool              // see Fill
	device     uint64            // the device of the top-level directory; mounts below it are skipped
	links      map[uint64]string // maps the inode of a hard-linked file to the path of its first copy
}

func statOf(info fs.FileInfo) *syscall.Stat_t {
	stat, _ := info.Sys().(*syscall.Stat_t) // the assertion always succeeds on Linux
	return stat
}

// entry copies one file, link or directory, with its owner, mode and modification time. It skips
// sockets, pipes and devices.
func (c *copier) entry(from string, entry fs.DirEntry, err error) error {
	if err != nil {
		return c.ignoreDenied(err)
	}
	info, err := entry.Info()
	if err != nil {
		return c.ignoreDenied(err)
	}
	name, err := filepath.Rel(c.root, from)
	if err != nil {
		return err
	}
	to, stat := filepath.Join(c.disk, name), statOf(info)
	if stat.Dev != c.device {
		if entry.IsDir() {
			return errors.Join(os.Mkdir(to, info.Mode().Perm()), fs.SkipDir)
		}
		return nil
	}
	switch {
	case entry.IsDir():
		err = os.Mkdir(to, 0o700)
	case info.Mode()&fs.ModeSymlink != 0:
		var target string
		if target, err = os.Readlink(from); err == nil {
			err = errors.Join(os.Symlink(target, to), c.ignoreDenied(os.Lchown(to, int(stat.Uid), int(stat.Gid))))
		}
		return err
	case !info.Mode().IsRegular():
		return nil
	case c.links[stat.Ino] != "":
		return os.Link(c.links[stat.Ino], to)
	default:
		if stat.Nlink > 1 {
			c.links[stat.Ino] = to
		}
		err = c.copyFile(from, to)
	}
	if err != nil {
		return err
	}
	if c.onlyRoot {
		return grantOwnerAccess(to, info)
	}
	return copyMetadata(from, to, info)
}

// ignoreDenied returns nil if err is a permission error and root has no capabilities. Otherwise it
// returns err.
func (c *copier) ignoreDenied(err error) error {
	if c.onlyRoot && errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

func (c *copier) copyFile(from, to string) error {
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	in, err := os.Open(from)
	if err != nil {
		return errors.Join(c.ignoreDenied(err), out.Close())
	}
	defer in.Close() //nolint:errcheck // only read
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// grantOwnerAccess makes a copied file readable and writable by its owner. Some distributions
// withhold those permissions from the owner of /usr/bin and /etc/shadow. Root normally ignores
// permissions, but a root user without capabilities would be denied access.
func grantOwnerAccess(to string, info fs.FileInfo) error {
	mode := info.Mode().Perm() | 0o600
	if info.IsDir() {
		mode |= 0o100
	}
	return errors.Join(os.Chmod(to, mode), os.Chtimes(to, info.ModTime(), info.ModTime()))
}

// copyMetadata copies a file's owner, mode, capabilities and modification time. It sets the owner
// first, because chown clears the setuid bit and the capabilities.
func copyMetadata(from, to string, info fs.FileInfo) error {
	stat := statOf(info)
	if err := os.Lchown(to, int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	if err := os.Chmod(to, info.Mode()); err != nil {
		return err
	}
	value := make([]byte, 64) // the attribute has at most 24 bytes
	if n, err := unix.Lgetxattr(from, capabilities, value); err == nil {
		if err := unix.Lsetxattr(to, capabilities, value[:n], 0); err != nil {
			return &fs.PathError{Op: "setxattr", Path: to, Err: err}
		}
	}
	return os.Chtimes(to, info.ModTime(), info.ModTime())
}
