package transfer

import (
	"errors"
	"fmt"
)

// Errors that contain a message from the guest are safe to show: the message is short and contains
// only printable characters. An error of the Store is returned wrapped, and matches none of these.
var (
	// ErrHookFailed means that the guest's hook failed or timed out.
	ErrHookFailed = errors.New("the hook failed")
	// ErrPathMissing means that the guest lacks a path in BackupOptions.Required.
	ErrPathMissing = errors.New("a declared path is missing")
	// ErrTooLarge means that the data exceeds MaxSize, or a limit on entries, depth or metadata.
	// The error is a *TooLargeError if the guest has reported the size of the data.
	ErrTooLarge = errors.New("the data is too large")
	// ErrNoSpace means that the backup does not fit on the guest's disk. The error is a
	// *NoSpaceError if the guest detected this before it fetched the data.
	ErrNoSpace = errors.New("the guest's disk is too small")
	// ErrConfigured means that the guest refused a restore, because it has received its user data.
	ErrConfigured = errors.New("the guest is already configured")
	// ErrRestarting means that the guest restarts, because it must continue after its programs
	// were ended. Repeat the operation when the guest answers again.
	ErrRestarting = errors.New("the guest is restarting")
	// ErrIncomplete means that the Store lacks a blob of the backup.
	ErrIncomplete = errors.New("the backup is incomplete")
	// ErrInvalidTree means that a tree is malformed, or has an entry outside the declared paths.
	ErrInvalidTree = errors.New("the backup is invalid")
	// ErrMismatch means that the restored files do not have the backup's root hash.
	ErrMismatch = errors.New("the restored files differ from the backup")
	// ErrVersion means that the guest's agent uses another version of the protocol.
	ErrVersion = errors.New("the guest's agent uses another version of the data protocol")
	// ErrProtocol means that the guest violated the protocol.
	ErrProtocol = errors.New("the guest violated the data protocol")
	// ErrStalled means that the guest made too little progress for too long.
	ErrStalled = errors.New("the guest made no progress")
	// ErrDisconnected means that the stream failed or ended early.
	ErrDisconnected = errors.New("the connection to the guest was lost")
	// ErrGuest means that the guest reported any other failure.
	ErrGuest = errors.New("the guest reported an error")
)

// TooLargeError wraps ErrTooLarge for data that exceeds MaxSize.
type TooLargeError struct {
	// Size is the total length of the files in bytes, as the guest reported it.
	Size int64
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the files have %d bytes, including holes and every hard link; raise data.maxSize", e.Size)
}

// Unwrap returns ErrTooLarge.
func (e *TooLargeError) Unwrap() error { return ErrTooLarge }

// NoSpaceError wraps ErrNoSpace, and has the sizes that the guest reported.
type NoSpaceError struct {
	// Need is the space that the backup needs on one file system, and Have is the space that is
	// available to the backup there. Both are in bytes.
	Need, Have int64
}

func (e *NoSpaceError) Error() string {
	return fmt.Sprintf("the backup needs %d bytes and the guest has %d", e.Need, e.Have)
}

// Unwrap returns ErrNoSpace.
func (e *NoSpaceError) Unwrap() error { return ErrNoSpace }
