// Package filelock takes advisory locks on open files, as flock(2) defines them.
//
// A lock belongs to the open file, so a child process or a loop device that receives the file also holds the lock.
// It ends with [Unlock], or when its last holder closes the file. On Windows, every function returns [errors.ErrUnsupported].
package filelock

import (
	"context"
	"errors"
	"os"
	"time"
)

// ErrHeld means that another open file has a conflicting lock.
var ErrHeld = errors.New("another process holds the lock")

// Mode is the kind of a lock.
type Mode int

// A file can have one exclusive lock, or any number of shared locks.
const (
	Exclusive Mode = iota
	Shared
)

// retryInterval is the pause between the attempts of Await.
const retryInterval = 10 * time.Millisecond

// Await waits for a lock until ctx ends, and then returns its cause. It tries once even if ctx has already ended.
func Await(ctx context.Context, f *os.File, mode Mode) error {
	for {
		err := Try(f, mode)
		if !errors.Is(err, ErrHeld) {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(retryInterval):
		}
	}
}

// Within waits for a lock, and returns ErrHeld after the timeout.
func Within(timeout time.Duration, f *os.File, mode Mode) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, ErrHeld)
	defer cancel()
	return Await(ctx, f, mode)
}
