package filetree

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"sync"
)

const bufferSize = 256 << 10

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// Copy is like io.Copy, but it ends with ctx, and reuses its buffer.
func Copy(ctx context.Context, to io.Writer, from io.Reader) (size int64, _ error) {
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	for ctx.Err() == nil {
		n, err := from.Read(buffer[:])
		if n > 0 {
			if _, err := to.Write(buffer[:n]); err != nil {
				return size, err
			}
		}
		size += int64(n)
		if errors.Is(err, io.EOF) {
			return size, nil
		}
		if err != nil {
			return size, err
		}
	}
	return size, context.Cause(ctx)
}

// Hash returns the bytes of the SHA-256 hash of some content.
func Hash(ctx context.Context, content io.Reader) (string, error) {
	sum := sha256.New()
	_, err := Copy(ctx, sum, content)
	return string(sum.Sum(nil)), err
}

// HashFile returns the Hash of a file.
func HashFile(ctx context.Context, name string) (string, error) {
	file, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer file.Close() //nolint:errcheck // the file is only read
	return Hash(ctx, file)
}
