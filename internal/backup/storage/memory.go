package storage

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Op is an operation of a Backend.
type Op string

// Create counts as OpSave.
const (
	OpSave   Op = "save"
	OpLoad   Op = "load"
	OpList   Op = "list"
	OpRemove Op = "remove"
)

// Memory is a Backend for tests and simulations. Its zero value is empty and ready to use. It has no clock.
type Memory struct {
	mu    sync.Mutex
	files map[string][]byte
	fault func(op Op, name string) error
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return &Memory{} }

// SetFault sets a function that runs before each operation. If it returns an error, the operation has no effect and
// returns that error, wrapped in ErrUnavailable. The function can use m. A nil function removes the fault.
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
	if err := checkName(name); err != nil {
		return err
	}
	m.mu.Lock()
	fault := m.fault
	m.mu.Unlock()
	err := ctx.Err()
	if err == nil && fault != nil {
		err = fault(op, name)
	}
	if err != nil {
		return unavailable(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files == nil {
		m.files = map[string][]byte{}
	}
	return f()
}

// Save implements Backend.
func (m *Memory) Save(ctx context.Context, name string, data []byte) error {
	return m.do(ctx, OpSave, name, func() error {
		m.files[name] = bytes.Clone(data)
		return nil
	})
}

// Create implements Backend.
func (m *Memory) Create(ctx context.Context, name string, data []byte) error {
	return m.do(ctx, OpSave, name, func() error {
		if _, ok := m.files[name]; ok {
			return ErrExists
		}
		m.files[name] = bytes.Clone(data)
		return nil
	})
}

// Load implements Backend.
func (m *Memory) Load(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = m.do(ctx, OpLoad, name, func() error {
		file, ok := m.files[name]
		if !ok {
			return notFound(name)
		}
		file = file[min(offset, int64(len(file))):]
		data = bytes.Clone(file[:min(length, int64(len(file)))])
		return nil
	})
	return data, err
}

// List implements Backend.
func (m *Memory) List(ctx context.Context, dir string) (files []File, err error) {
	err = m.do(ctx, OpList, dir, func() error {
		for name, data := range m.files {
			if rest, ok := strings.CutPrefix(name, dir+"/"); ok {
				files = append(files, File{Name: rest, Size: int64(len(data))})
			}
		}
		return nil
	})
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	return files, err
}

// Remove implements Backend.
func (m *Memory) Remove(ctx context.Context, name string) error {
	return m.do(ctx, OpRemove, name, func() error {
		delete(m.files, name)
		return nil
	})
}
