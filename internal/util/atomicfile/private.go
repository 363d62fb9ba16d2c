package atomicfile

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
)

// WritePrivate atomically writes a file that only the current user can read. It creates the file's
// directory if necessary, and follows a symbolic link. If the file already has the right permissions and
// content, WritePrivate skips the write. A server can therefore restart even on a full disk.
func WritePrivate(path string, content []byte) error {
	if info, err := os.Stat(path); err == nil && info.Mode() == 0o600 {
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
			return nil
		}
	}
	target, err := Target(path)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = Write(target, content, 0o600)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}
