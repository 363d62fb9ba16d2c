package filetree

import (
	"bytes"
	"errors"
	"os"
)

// blockSize is the unit in which a file system allocates space.
const blockSize = 4096

var zeroBlock [blockSize]byte

// SparseWriter writes a new file, and leaves a hole for each block of zeros. Without a File, it only counts the holes.
type SparseWriter struct {
	File *os.File
	// Holes is the number of bytes that were skipped.
	Holes int64
	size  int64
	// skipped is true if the last bytes were not written, so that the file is still too short.
	skipped bool
}

// Write implements io.Writer. It skips the zeros at both ends of p too, because they can be the parts of one block.
func (w *SparseWriter) Write(p []byte) (int, error) {
	for done := 0; done < len(p); {
		length, zeros := w.nextRun(p[done:])
		if zeros {
			w.Holes += int64(length)
		} else if w.File != nil {
			if _, err := w.File.WriteAt(p[done:done+length], w.size); err != nil {
				return done, err
			}
		}
		done += length
		w.size += int64(length)
		w.skipped = zeros
	}
	return len(p), nil
}

// nextRun returns the length of the first blocks of p, which either all have only zeros, or all have other bytes.
func (w *SparseWriter) nextRun(p []byte) (length int, zeros bool) {
	length = min(len(p), blockSize-int(w.size%blockSize))
	zeros = bytes.Equal(p[:length], zeroBlock[:length])
	for length < len(p) {
		block := p[length:min(len(p), length+blockSize)]
		if bytes.Equal(block, zeroBlock[:len(block)]) != zeros {
			break
		}
		length += len(block)
	}
	return length, zeros
}

// Close gives the file its full size, and closes it.
func (w *SparseWriter) Close() error {
	var err error
	if w.skipped {
		err = w.File.Truncate(w.size)
	}
	return errors.Join(err, w.File.Close())
}
