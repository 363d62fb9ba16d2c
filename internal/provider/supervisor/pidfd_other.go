//go:build !linux

package supervisor

import (
	"errors"

	"golang.org/x/sys/unix"
)

// havePidfd is false, so New fails and the functions below are never called.
const havePidfd = false

func pidfdOpen(int) (int, error) { return -1, errors.ErrUnsupported }

func pidfdSignal(int, unix.Signal) error { return errors.ErrUnsupported }

func pidfdReap(int) error { return errors.ErrUnsupported }
