package dev

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// WritePrivate atomically writes a file that only this user can read, and creates its directory. It leaves such a
// file alone if the content is the same, so that a start requires no free space.
func WritePrivate(path string, content []byte) error {
	if info, err := os.Lstat(path); err == nil && info.Mode() == 0o600 {
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
			return nil
		}
	}
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = atomicfile.Write(path, content, 0o600)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}
