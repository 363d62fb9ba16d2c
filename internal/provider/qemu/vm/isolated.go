package vm

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// isolatedFile is locked by infra-vm to show that the process has the current isolation features:
// it hides nested virtualization, enforces [Denied] and forwards the addresses of clients. Earlier
// versions of infra-vm lack these features and do not lock the file.
const isolatedFile = "isolated"

// markIsolated locks isolatedFile until the result is closed.
func markIsolated(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, isolatedFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Outdated reports whether the running machine in a guest's directory was started by an earlier
// version of infra-vm, which provides weaker isolation.
func Outdated(dir string) bool {
	f, err := os.Open(filepath.Join(dir, isolatedFile))
	if err != nil {
		return errors.Is(err, os.ErrNotExist)
	}
	defer f.Close() //nolint:errcheck // only locked
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil
}
