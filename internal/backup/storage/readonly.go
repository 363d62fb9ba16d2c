package storage

import (
	"context"
	"crypto/rand"
)

// ReadOnly returns a Backend that refuses every change with ErrReadOnly.
func ReadOnly(b Backend) Backend { return readOnly{b} }

type readOnly struct{ Backend }

func (readOnly) Save(context.Context, string, []byte) error   { return unavailable(ErrReadOnly) }
func (readOnly) Create(context.Context, string, []byte) error { return unavailable(ErrReadOnly) }
func (readOnly) Remove(context.Context, string) error         { return unavailable(ErrReadOnly) }

// CheckWritable writes and removes a small file, as each backup does with its lock.
func CheckWritable(ctx context.Context, b Backend) error {
	name := temporaryPrefix + rand.Text()
	if err := b.Save(ctx, name, []byte("test")); err != nil {
		return err
	}
	return b.Remove(ctx, name)
}
