//go:build linux || darwin

package filetree

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// countHoles returns the bytes in the holes of a file, or 0 if its file system does not tell.
func countHoles(local string, size int64) (holes int64) {
	file, err := os.Open(local)
	if err != nil {
		return 0
	}
	defer file.Close() //nolint:errcheck // the file is only read
	for offset := int64(0); offset < size; {
		hole, err := file.Seek(offset, unix.SEEK_HOLE)
		if err != nil || hole >= size {
			break
		}
		offset, err = file.Seek(hole, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // The hole reaches the end.
			offset = size
		} else if err != nil || offset <= hole {
			break
		}
		holes += min(offset, size) - hole
	}
	return holes
}
