//go:build linux

package sandbox

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// While the sandbox is being set up, the guest's root directory is the working directory, and all
// guest paths are relative. An earlier run may have left symbolic links anywhere. Until the process
// changes its root directory, an absolute link points to the host's files. Therefore, if a path
// must be a directory, these functions remove any other kind of file from that path. There is no
// race, because nothing else runs in the guest yet.

// makeDir creates a directory and its parents.
func makeDir(path string) error {
	at := "."
	for name := range strings.SplitSeq(filepath.Clean(path), "/") {
		at += "/" + name
		if info, err := os.Lstat(at); err == nil && info.IsDir() {
			continue
		}
		if err := os.RemoveAll(at); err != nil {
			return err
		}
		if err := os.Mkdir(at, 0o755); err != nil { //nolint:gosec // the standard mode
			return err
		}
	}
	return nil
}

// makeFile creates an empty file to use as a mount point.
func makeFile(path string) error {
	if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() {
		return nil
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o644) //nolint:gosec // the standard mode
}

// makeLink creates a symbolic link, unless the path already exists.
func makeLink(target, path string) error {
	if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Symlink(target, path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
