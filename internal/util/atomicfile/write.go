// Package atomicfile replaces files atomically, so that readers never see a partial file. A crash can leave a
// temporary file that matches .*.new in the same directory.
package atomicfile

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// Write replaces path, and returns when the new file can survive a power loss. The umask does not apply to mode.
func Write(path string, content []byte, mode os.FileMode) error {
	if err := replace(path, content, mode, true); err != nil {
		return err
	}
	return Sync(filepath.Dir(path))
}

// WriteJSON is like Write, but encodes a value as JSON.
func WriteJSON(path string, value any, mode os.FileMode) error {
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return Write(path, content, mode)
}

// WriteUnsynced is like Write, but does not wait for the disk. After a power loss, the file can be empty.
func WriteUnsynced(path string, content []byte, mode os.FileMode) error {
	return replace(path, content, mode, false)
}

func replace(path string, content []byte, mode os.FileMode, sync bool) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".*.new")
	if err != nil {
		return err
	}
	if _, err = f.Write(content); err == nil {
		err = f.Chmod(mode)
	}
	if err == nil && sync {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// Sync flushes the entries of a directory to disk. It does nothing on Windows, which has no such call.
func Sync(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// maxLinks is Linux's limit for the symbolic links in a path.
const maxLinks = 40

// Target returns the file to which a path leads, even if that file does not exist yet. Write replaces a symbolic
// link, so call this function first if a user has chosen the path.
func Target(path string) (string, error) {
	// The kernel refuses a loop, and a link that another user has left in a directory such as /tmp.
	if _, err := os.Stat(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			dir, err := filepath.EvalSymlinks(filepath.Dir(path))
			if err != nil {
				return "", err
			}
			target = filepath.Join(dir, target)
		}
		path = target
	}
	return path, nil //nolint:nilerr // a path that is no link is its own target
}
