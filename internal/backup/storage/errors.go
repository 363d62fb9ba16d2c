package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
)

var (
	// ErrNotFound means that the location answers and does not contain the file.
	ErrNotFound = errors.New("the file does not exist")
	// ErrExists means that Create found an existing file.
	ErrExists = errors.New("the file already exists")
	// ErrUnavailable means that the location is missing, unreachable or full, or that it refuses the credentials.
	ErrUnavailable = errors.New("the backup storage is unavailable")
	// ErrUnreadable accompanies ErrUnavailable if a file can be opened, but the disk fails to read it.
	ErrUnreadable = errors.New("the disk cannot read the file")
	// ErrNoSpace accompanies ErrUnavailable if the location has no space for a file.
	ErrNoSpace = errors.New("it has no space")
	// ErrReadOnly accompanies ErrUnavailable if the location does not permit a write or a removal.
	ErrReadOnly = errors.New("cannot write to it")
	// ErrInvalidLocation means that a url, a key or a file name is malformed.
	ErrInvalidLocation = errors.New("invalid backup location")
)

func unavailable(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		err = fmt.Errorf("%w: %w; free some space, or use another location", ErrNoSpace, err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// unwritable is like unavailable, for a failed change of a directory.
func unwritable(err error) error {
	if errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	return unavailable(err)
}

func notFound(name string) error { return fmt.Errorf("%s: %w", name, ErrNotFound) }

// ErrQuota is the ErrNoSpace of a [Quota].
var ErrQuota = fmt.Errorf("%w: the backup would exceed the workspace's limit", ErrNoSpace)
