package sandbox

import (
	"errors"
	"io"
	"os"
)

// Check tests whether a sandbox can be created, using a temporary directory. args are passed to
// Start, and must make the program exit as soon as it has entered the sandbox.
func Check(args []string, stderr io.Writer) (code int, err error) {
	dir, err := os.MkdirTemp("", "infra-guest-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	return Start(dir, args, stderr)
}
