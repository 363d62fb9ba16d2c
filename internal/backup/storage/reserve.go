package storage

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
)

const (
	// ReserveFile is a file in the root of a directory. It sets aside the space in which pruning writes its lock and its
	// index after another program has filled the disk.
	ReserveFile = ".reserve"
	reserveSize = 2 << 20
)

type reserveKey struct{}

// WithReserve returns a context for the writes that are required to free space. They can use all of a directory's disk.
func WithReserve(ctx context.Context) context.Context {
	return context.WithValue(ctx, reserveKey{}, true)
}

func mayUseReserve(ctx context.Context) bool { return ctx.Value(reserveKey{}) != nil }

// keepReserve creates the reserve if it is missing or incomplete. Its content is random, so that no file system compresses it.
func (d directory) keepReserve() error {
	file := filepath.Join(d.root, ReserveFile)
	if info, err := os.Stat(file); err == nil && info.Size() == reserveSize {
		return nil
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.Reader, reserveSize)
	return errors.Join(err, f.Close())
}

// releaseReserve reports whether it has freed any space.
func (d directory) releaseReserve() bool { return os.Remove(filepath.Join(d.root, ReserveFile)) == nil }
