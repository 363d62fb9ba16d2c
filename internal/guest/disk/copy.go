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

// capabilities of a program are kept in an attribute of its file.
const capabilities = "security.capability"

// copier is a copy under way.
type copier struct {
	root, disk string
	alone      bool              // see Fill
	device     uint64            // of the directory: what is mounted below isn't the system's
	links      map[uint64]string // files with several names, by inode: the first copy
}

func statOf(info fs.FileInfo) *syscall.Stat_t {
	stat, _ := info.Sys().(*syscall.Stat_t) // it is always one on Linux
	return stat
}

// entry copies one file, link or directory, with its owner, mode and time. Sockets, pipes and
// devices are no part of an image.
func (c *copier) entry(from string, entry fs.DirEntry, err error) error {
	if err != nil {
		return c.unlessClosed(err)
	}
	info, err := entry.Info()
	if err != nil {
		return c.unlessClosed(err)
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
			err = errors.Join(os.Symlink(target, to), c.unlessClosed(os.Lchown(to, int(stat.Uid), int(stat.Gid))))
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
	if c.alone {
		return own(to, info)
	}
	return finish(from, to, info)
}

// unlessClosed is the error, unless it says that a root without capabilities isn't let in.
func (c *copier) unlessClosed(err error) error {
	if c.alone && errors.Is(err, fs.ErrPermission) {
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
		return errors.Join(c.unlessClosed(err), out.Close())
	}
	defer in.Close() //nolint:errcheck // only read
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// own gives a copy the mode by which its owner may do what root expects to: some systems keep
// /usr/bin and /etc/shadow closed to all that have no capabilities.
func own(to string, info fs.FileInfo) error {
	mode := info.Mode().Perm() | 0o600
	if info.IsDir() {
		mode |= 0o100
	}
	return errors.Join(os.Chmod(to, mode), os.Chtimes(to, info.ModTime(), info.ModTime()))
}

// finish gives a copy what the original has beside its content. A change of the owner takes
// the mode's setuid and the capabilities away, so it comes first.
func finish(from, to string, info fs.FileInfo) error {
	stat := statOf(info)
	if err := os.Lchown(to, int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	if err := os.Chmod(to, info.Mode()); err != nil {
		return err
	}
	value := make([]byte, 64) // the kernel's are at most 24 bytes
	if n, err := unix.Lgetxattr(from, capabilities, value); err == nil {
		if err := unix.Lsetxattr(to, capabilities, value[:n], 0); err != nil {
			return &fs.PathError{Op: "setxattr", Path: to, Err: err}
		}
	}
	return os.Chtimes(to, info.ModTime(), info.ModTime())
}
