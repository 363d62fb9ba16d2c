package atomicfile

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestConcurrentWritersLeaveOneCompleteFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	var writers sync.WaitGroup
	for i := range byte(8) {
		writers.Go(func() { assert.NoError(t, Write(path, bytes.Repeat([]byte{i}, 1<<16), 0o666)) })
	}
	writers.Wait()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, 1<<16, bytes.Count(content, content[:1]), "the file mixes the content of several writers")
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o666), info.Mode())
}

func TestFailedWriteLeavesNoTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "directory"), 0o700))
	require.Error(t, Write(filepath.Join(dir, "directory"), nil, 0o600))
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 1)
}
