//go:build linux

package account

import (
	"errors"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// As calls f with the user's permissions, on a thread that has the user's effective IDs. Files that
// f creates belong to the user, and the peers of its Unix sockets see the user's credentials.
func (a *Account) As(f func() error) error {
	if a.Credential() == nil {
		return f()
	}
	groups, err := os.Getgroups()
	if err != nil {
		return err
	}
	own := &Account{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid())}
	for _, group := range groups {
		own.Groups = append(own.Groups, uint32(group))
	}
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		err := errors.Join(a.setThreadGroups(), a.setThreadUser())
		if err == nil {
			err = f()
		}
		// Unlock the thread only if its original IDs have been restored. Otherwise, leave the
		// thread locked, so that Go discards it when this goroutine exits instead of reusing it
		// with the wrong IDs.
		if own.setThreadUser() == nil && own.setThreadGroups() == nil {
			runtime.UnlockOSThread()
		}
		result <- err
	}()
	return <-result
}

// unchanged is the ID -1, which setresuid and setresgid ignore.
const unchanged = ^uintptr(0)

// setThreadUser and setThreadGroups make raw system calls, because Go's wrappers change every thread.
func (a *Account) setThreadUser() error {
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, unchanged, uintptr(a.UID), unchanged); errno != 0 {
		return errno
	}
	return nil
}

func (a *Account) setThreadGroups() error {
	//nolint:gosec // the kernel reads len(a.Groups) IDs
	if _, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(a.Groups)), uintptr(unsafe.Pointer(unsafe.SliceData(a.Groups))), 0); errno != 0 {
		return errno
	}
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESGID, unchanged, uintptr(a.GID), unchanged); errno != 0 {
		return errno
	}
	return nil
}
