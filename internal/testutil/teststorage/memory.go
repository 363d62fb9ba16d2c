// Package teststorage keeps the files of backup repositories in memory, and injects faults.
package teststorage

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// Op is an operation of a storage.Backend.
type Op string

// Create counts as OpSave.
const (
	OpSave   Op = "save"
	OpLoad   Op = "load"
	OpList   Op = "list"
	OpRemove Op = "remove"
)

// Memory is a storage.Backend for tests and simulations. Its zero value is empty and ready to use. It has no clock.
type Memory struct {
	mu    sync.Mutex
	files map[string][]byte
	fault func(op Op, name string) error
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return &Memory{} }

// SetFault sets a function that runs before each operation. If it returns an error, the operation has no effect and
// returns that error, wrapped in storage.ErrUnavailable. The function can use m, and runs concurrently. A nil function
// removes the fault.
func (m *Memory) SetFault(fault func(op Op, name string) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = fault
}

// Clone returns an independent copy of the files, without the fault.
func (m *Memory) Clone() *Memory { return &Memory{files: m.Files()} }

// Files returns all files by name. The caller must not modify their contents.
func (m *Memory) Files() map[string][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.files)
}

func (m *Memory) do(ctx context.Context, op Op, name string, f func() error) error {
	usesRootAsFile := name == "." && op != OpList
	if !fs.ValidPath(name) || usesRootAsFile || strings.ContainsAny(name, "\\\x00") {
		return fmt.Errorf("%w: %q", storage.ErrInvalidLocation, name)
	}
	m.mu.Lock()
	fault := m.fault
	m.mu.Unlock()
	err := ctx.Err()
	if err == nil && fault != nil {
		err = fault(op, name)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", storage.ErrUnavailable, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files == nil {
		m.files = map[string][]byte{}
	}
	return f()
}

// Save implements storage.Backend.
func (m *Memory) Save(ctx context.Context, name string, data []byte) error {
	return m.do(ctx, OpSave, name, func() error {
		m.files[name] = bytes.Clone(data)
		return nil
	})
}

// Create implements storage.Backend.
func (m *Memory) Create(ctx context.Context, name string, data []byte) error {
	return m.do(ctx, OpSave, name, func() error {
		if _, ok := m.files[name]; ok {
			return storage.ErrExists
		}
		m.files[name] = bytes.Clone(data)
		return nil
	})
}

// Load implements storage.Backend.
func (m *Memory) Load(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = m.do(ctx, OpLoad, name, func() error {
		file, ok := m.files[name]
		if !ok {
			return fmt.Errorf("%s: %w", name, storage.ErrNotFound)
		}
		file = file[min(offset, int64(len(file))):]
		data = bytes.Clone(file[:min(length, int64(len(file)))])
		return nil
	})
	return data, err
}

// List implements storage.Backend.
func (m *Memory) List(ctx context.Context, dir string) (files []storage.File, err error) {
	prefix := dir + "/"
	if dir == "." {
		prefix = ""
	}
	err = m.do(ctx, OpList, dir, func() error {
		for name, data := range m.files {
			if rest, ok := strings.CutPrefix(name, prefix); ok {
				files = append(files, storage.File{Name: rest, Size: int64(len(data))})
			}
		}
		return nil
	})
	slices.SortFunc(files, func(a, b storage.File) int { return strings.Compare(a.Name, b.Name) })
	return files, err
}

// Children implements storage.Backend.
func (m *Memory) Children(ctx context.Context, dir string) (names []string, _ error) {
	files, err := m.List(ctx, dir)
	for _, f := range files {
		names = append(names, strings.SplitAfter(f.Name, "/")[0])
	}
	return slices.Compact(names), err
}

// Remove implements storage.Backend.
func (m *Memory) Remove(ctx context.Context, name string) error {
	return m.do(ctx, OpRemove, name, func() error {
		delete(m.files, name)
		return nil
	})
}
