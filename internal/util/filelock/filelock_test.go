//go:build unix

package filelock

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// openTwice returns two open files with the same path.
func openTwice(t *testing.T) (first, second *os.File) {
	path := filepath.Join(t.TempDir(), "lock")
	open := func() *os.File {
		f, err := os.Create(path)
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, f.Close()) })
		return f
	}
	return open(), open()
}

func TestOnlySharedLocksCoexist(t *testing.T) {
	for _, c := range []struct {
		held, wanted Mode
		result       error
	}{{Shared, Shared, nil}, {Shared, Exclusive, ErrHeld}, {Exclusive, Shared, ErrHeld}, {Exclusive, Exclusive, ErrHeld}} {
		first, second := openTwice(t)
		require.NoError(t, Try(first, c.held))
		require.ErrorIs(t, Try(second, c.wanted), c.result)
		require.NoError(t, Unlock(first))
		require.NoError(t, Try(second, c.wanted))
	}
}

func TestAWaitEndsWithTheLockOrWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := openTwice(t)
		ended, cancel := context.WithCancelCause(t.Context())
		cause := errors.New("interrupted")
		cancel(cause)
		require.NoError(t, Await(ended, first, Exclusive), "a free lock requires no wait")
		require.ErrorIs(t, Await(ended, second, Exclusive), cause)
		require.ErrorIs(t, Within(time.Second, second, Exclusive), ErrHeld)

		time.AfterFunc(time.Second, func() { assert.NoError(t, Unlock(first)) })
		require.NoError(t, Within(time.Minute, second, Exclusive))
		synctest.Wait() // The timer's goroutine must end before the cleanup closes its file.
	})
}
