package atproto

import (
	"errors"
	"io"
)

// limitedReader limits the number of bytes that can be read. Its "left" field is the number of
// bytes that remain. The reader also stores read errors, so that callers can distinguish a broken
// connection from invalid content.
type limitedReader struct {
	r      io.Reader
	left   int64
	failed error
}

// Read implements io.Reader. It returns errOversized if the content exceeds the limit.
func (l *limitedReader) Read(p []byte) (int, error) {
	if l.left <= 0 {
		// Content of exactly the maximum size is allowed, so check whether another byte follows.
		var one [1]byte
		n, err := l.r.Read(one[:])
		if n > 0 {
			return 0, errOversized
		}
		return 0, l.note(err)
	}
	if int64(len(p)) > l.left {
		p = p[:l.left]
	}
	n, err := l.r.Read(p)
	l.left -= int64(n)
	return n, l.note(err)
}

func (l *limitedReader) note(err error) error {
	if err != nil && !errors.Is(err, io.EOF) {
		l.failed = err
	}
	return err
}
