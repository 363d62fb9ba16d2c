package textfile

import (
	"fmt"
	"io"
	"os"
)

// MaxSize limits a file of settings or a script, in bytes.
const MaxSize = 4 << 20

// ErrTooLarge means that a file exceeds MaxSize.
var ErrTooLarge = fmt.Errorf("larger than the limit of %d MiB", MaxSize>>20)

// Read is like os.ReadFile, but refuses a file that is larger than MaxSize.
func Read(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	return ReadAll(f, name)
}

// ReadAll is like Read, for a file that is already open.
func ReadAll(r io.Reader, name string) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, MaxSize+1))
	if len(content) > MaxSize {
		return nil, fmt.Errorf("%s is %w", name, ErrTooLarge)
	}
	return content, err
}
