package installation

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// ErrLocked means that another process uses the data directory.
var ErrLocked = errors.New("data directory is in use")

// Lock is an exclusive lock on a data directory. The kernel releases it when the process exits,
// even after a crash.
type Lock struct{ file *os.File }

// AcquireLock creates and locks the data directory. If the directory is already locked, the error
// wraps ErrLocked and names the process that holds the lock.
func AcquireLock(dir string) (*Lock, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	path := filepath.Join(dir, "lock")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := filelock.Try(f, filelock.Exclusive); err != nil {
		defer f.Close() //nolint:errcheck // nothing was written
		if !errors.Is(err, filelock.ErrHeld) {
			return nil, fmt.Errorf("locking %s: %w", path, err)
		}
		holder := "another process"
		if b, rerr := os.ReadFile(path); rerr == nil && len(b) > 0 {
			holder = "process " + strings.TrimSpace(string(b))
		}
		return nil, fmt.Errorf("%w: %s is held by %s; stop it or choose another --data-dir", ErrLocked, dir, holder)
	}
	// The process ID is stored only for the error message above, so ignore a failed write, for
	// example on a full disk.
	if err := f.Truncate(0); err == nil {
		_, _ = fmt.Fprintf(f, "%d\n", os.Getpid())
	}
	return &Lock{file: f}, nil
}

// ShareWith lets a child inherit the lock, so that the directory stays locked if the child outlives this process.
func (l *Lock) ShareWith(child *exec.Cmd) { child.ExtraFiles = append(child.ExtraFiles, l.file) }

// Release unlocks the data directory.
func (l *Lock) Release() error {
	if err := errors.Join(filelock.Unlock(l.file), l.file.Close()); err != nil {
		return fmt.Errorf("releasing the data directory: %w", err)
	}
	return nil
}
