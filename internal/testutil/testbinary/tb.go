// Package testbinary manages the state that all tests in one binary share. That state consists of
// the log and of fixtures, which are created once and last until the process exits.
package testbinary

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
)

// TB is a testing.TB for fixtures that all tests of a binary share. Its cleanup functions run when
// Cleanups is called. Its temporary directories are created in the directory passed to New, which
// the caller must remove. Fatal and Fatalf panic.
type TB struct {
	testing.TB // It is nil, so methods that TB does not override panic.
	dir        string

	mu   sync.Mutex
	done []func()
}

// New returns a TB that creates its temporary directories in dir.
func New(dir string) *TB { return &TB{dir: dir} }

// Helper implements testing.TB.
func (b *TB) Helper() {}

// Cleanup implements testing.TB.
func (b *TB) Cleanup(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = append(b.done, f)
}

// TempDir implements testing.TB.
func (b *TB) TempDir() string {
	dir, err := os.MkdirTemp(b.dir, "shared-")
	if err != nil {
		panic(err)
	}
	return dir
}

// Context implements testing.TB. The context is never canceled.
func (b *TB) Context() context.Context { return context.Background() }

// Fatal implements testing.TB.
func (b *TB) Fatal(args ...any) { panic(fmt.Sprint(args...)) }

// Fatalf implements testing.TB.
func (b *TB) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// Errorf implements testing.TB.
func (b *TB) Errorf(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

// Cleanups runs the cleanup functions in reverse order.
func (b *TB) Cleanups() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := len(b.done) - 1; i >= 0; i-- {
		b.done[i]()
	}
	b.done = nil
}
