//go:build linux

package sandbox

import (
	"errors"
	"io"
	"os"
)

// Check tries to create a sandbox in a temporary directory. It passes args to Start. These
// arguments must make the program exit as soon as it has entered the sandbox.
func Check(args []string, stderr io.Writer) (code int, err error) {
	dir, err := os.MkdirTemp("", "infra-guest-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	return Start(dir, args, stderr)
}
