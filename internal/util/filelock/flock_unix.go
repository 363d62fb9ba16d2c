//go:build unix

package filelock

import (
	"errors"
	"os"
	"syscall"
)

// Try takes a lock without waiting, or returns ErrHeld.
func Try(f *os.File, mode Mode) error {
	how := syscall.LOCK_EX
	if mode == Shared {
		how = syscall.LOCK_SH
	}
	err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrHeld
	}
	return err
}

// Unlock ends a lock for all its holders. Closing the file is not enough while a child that has not called exec yet shares it.
func Unlock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }
