package installation

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// WritePrivate atomically writes a file that only the current user can read. It creates the file's
// directory if necessary, and follows a symbolic link. If the file already has the right permissions and
// content, WritePrivate skips the write. The installation can therefore restart even on a full disk.
func WritePrivate(path string, content []byte) error {
	if info, err := os.Stat(path); err == nil && info.Mode() == 0o600 {
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
			return nil
		}
	}
	target, err := atomicfile.Target(path)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = atomicfile.Write(target, content, 0o600)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}

// CredentialsDir returns the directory of the credentials, which has the layout of --credentials-dir.
func CredentialsDir(dataDir string) string { return filepath.Join(dataDir, "credentials") }

// DefaultBackupDir returns the default directory for the backups of guests' data. It lies beside the
// store's directory, so that deleting or restoring the store does not affect it.
func DefaultBackupDir(dataDir string) string { return filepath.Join(dataDir, "backups") }

// CheckDataDir creates the data directory and checks that it is writable.
func CheckDataDir(dir string) error {
	refused := func(err error) error {
		if errors.Is(err, syscall.EROFS) {
			return fmt.Errorf("the disk of the data directory %q is read-only: look for its errors in the kernel's log, and mount it read-write", dir)
		}
		return fmt.Errorf("--data-dir %q: %w: specify a writable directory (standalone: dataDir)", dir, WithoutPath(err))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return refused(err)
	}
	f, err := os.CreateTemp(dir, ".writable-")
	if errors.Is(err, syscall.ENOSPC) {
		return nil // A service can release its reserve, and the store reports a disk that is still full.
	}
	if err != nil {
		return refused(err)
	}
	if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
		return refused(err)
	}
	return nil
}

// WithoutPath returns the cause of a file error, for a message that already names the file.
func WithoutPath(err error) error {
	var failed *fs.PathError
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}
