package installation

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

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
		return fmt.Errorf("--data-dir %q: %w: specify a writable directory (standalone: dataDir)", dir, printable.WithoutPath(err))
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
