//go:build !unix

package filelock

import (
	"errors"
	"os"
)

// Try is not supported on this platform.
func Try(*os.File, Mode) error { return errors.ErrUnsupported }

// Unlock is not supported on this platform.
func Unlock(*os.File) error { return errors.ErrUnsupported }
