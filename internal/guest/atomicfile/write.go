// Package atomicfile writes files atomically, so that even a power loss leaves no partial file.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
)

// Write replaces path.
func Write(path string, content []byte, mode os.FileMode) error {
	temporary := path + ".new"
	if err := write(temporary, content, mode); err != nil {
		return errors.Join(err, os.Remove(temporary))
	}
	if err := os.Rename(temporary, path); err != nil {
		return err
	}
	return Sync(filepath.Dir(path))
}

func write(path string, content []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(f.Sync(), f.Close())
}

// Sync stores the names in a directory.
func Sync(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
