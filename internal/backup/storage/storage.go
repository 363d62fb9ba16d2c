// Package storage stores the files of backup repositories in a directory or in an S3 bucket.
package storage

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"time"
)

// Backend stores files. Names are relative paths with slashes. All methods are safe for concurrent use.
//
// A method returns ErrNotFound only if the location answers and does not contain the file. If the location is missing or
// unreachable, or refuses the credentials, every method returns ErrUnavailable.
type Backend interface {
	// Save writes a file atomically and durably, and replaces an existing file. It does not retain data.
	Save(ctx context.Context, name string, data []byte) error
	// Create is like Save, but returns ErrExists if the file exists.
	Create(ctx context.Context, name string, data []byte) error
	// Load reads up to length bytes from offset. It returns fewer bytes only at the end of the file.
	Load(ctx context.Context, name string, offset, length int64) ([]byte, error)
	// List returns the files below dir, including those in subdirectories. If dir does not exist, the list is empty.
	// The name "." lists all files.
	List(ctx context.Context, dir string) ([]File, error)
	// Children is like List, but returns only the names of the entries directly in dir. A directory's name ends with a slash.
	Children(ctx context.Context, dir string) ([]string, error)
	// Remove deletes a file durably. It succeeds if the file does not exist.
	Remove(ctx context.Context, name string) error
}

// File describes a stored file.
type File struct {
	// Name is relative to the listed directory.
	Name string
	Size int64
	// ModTime comes from the storage's clock. It is zero if the storage has no clock.
	ModTime time.Time
	// ETag changes with the content. Only S3 provides it.
	ETag string
}

// MaxConcurrentLoads is the number of calls for which a Backend keeps its connections open.
const MaxConcurrentLoads = 32

// maxFiles limits the result of List, and maxChildren that of Children in a bucket.
const maxFiles, maxChildren = 1 << 20, 1 << 16

var errTooManyFiles = fmt.Errorf("a directory has more than %d files", maxFiles)

// checkName refuses a name that could refer to a file outside the location.
func checkName(name string) error {
	if !fs.ValidPath(name) || name == "." || strings.ContainsAny(name, "\\\x00") {
		return fmt.Errorf("%w: %.200q is not a relative path", ErrInvalidLocation, name)
	}
	return nil
}

// Sub returns the part of b below dir, such as "INFRA/CONTRACT". If dir is not a clean relative path, all methods return
// ErrInvalidLocation.
func Sub(b Backend, dir string) Backend { return sub{b, dir + "/"} }

type sub struct {
	parent Backend
	prefix string
}

func (s sub) Save(ctx context.Context, name string, data []byte) error {
	return s.parent.Save(ctx, s.prefix+name, data)
}

func (s sub) Create(ctx context.Context, name string, data []byte) error {
	return s.parent.Create(ctx, s.prefix+name, data)
}

func (s sub) Load(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	return s.parent.Load(ctx, s.prefix+name, offset, length)
}

func (s sub) List(ctx context.Context, dir string) ([]File, error) {
	return s.parent.List(ctx, s.dir(dir))
}

func (s sub) Children(ctx context.Context, dir string) ([]string, error) {
	return s.parent.Children(ctx, s.dir(dir))
}

func (s sub) dir(name string) string {
	if name == "." && s.prefix != "./" {
		return strings.TrimSuffix(s.prefix, "/")
	}
	return s.prefix + name
}

func (s sub) Remove(ctx context.Context, name string) error {
	return s.parent.Remove(ctx, s.prefix+name)
}
