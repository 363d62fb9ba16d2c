package storage

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// testBackend checks the contract of Backend on an empty location.
func testBackend(t *testing.T, root Backend) {
	ctx := t.Context()
	b := Sub(root, "root:team/web/db")
	sizes := func(dir string) map[string]int64 {
		files, err := b.List(ctx, dir)
		require.NoError(t, err)
		out := map[string]int64{}
		for _, f := range files {
			out[f.Name] = f.Size
		}
		return out
	}
	_, err := b.Load(ctx, "config", 0, 10)
	require.ErrorIs(t, err, ErrNotFound)
	require.Empty(t, sizes("index"))
	require.NoError(t, b.Remove(ctx, "index/absent"))

	require.NoError(t, b.Create(ctx, "config", []byte("0123456789")))
	require.ErrorIs(t, b.Create(ctx, "config", []byte("other")), ErrExists)
	for _, tc := range []struct {
		offset, length int64
		want           string
	}{{0, 1 << 26, "0123456789"}, {2, 3, "234"}, {8, 5, "89"}, {10, 5, ""}, {50, 5, ""}} {
		data, err := b.Load(ctx, "config", tc.offset, tc.length)
		require.NoError(t, err)
		require.Equal(t, tc.want, string(data))
	}

	require.NoError(t, b.Save(ctx, "index/a/b", []byte("first")))
	require.NoError(t, b.Save(ctx, "index/a/b", []byte("second")))
	require.NoError(t, b.Save(ctx, "index/empty", nil))
	require.NoError(t, b.Save(ctx, "index2/other", []byte("other")))
	require.Equal(t, map[string]int64{"a/b": 6, "empty": 0}, sizes("index"))
	for dir, want := range map[string][]string{".": {"config", "index/", "index2/"}, "index": {"a/", "empty"}, "absent": nil} {
		names, err := b.Children(ctx, dir)
		require.NoError(t, err)
		require.ElementsMatch(t, want, names)
	}
	data, err := b.Load(ctx, "index/empty", 0, 1)
	require.NoError(t, err)
	require.Empty(t, data)
	require.NoError(t, b.Remove(ctx, "index/a/b"))
	require.Equal(t, map[string]int64{"empty": 0}, sizes("index"))

	for _, dir := range []string{"..", "a/../b", "/a", "", "a//b", `a\b`} {
		requireAllFail(ctx, t, Sub(root, dir), ErrInvalidLocation)
	}
	require.NoError(t, b.Save(ctx, "workspace/web/db/config", nil))
	for want, root := range map[string]Backend{"workspace/web/db/config": b, "web/db/config": Sub(b, "workspace")} {
		all, err := root.List(ctx, ".")
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(all, func(f File) bool { return f.Name == want }), "%v lacks %s", all, want)
	}
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	requireAllFail(canceled, t, b, context.Canceled)
}

// requireAllFail checks that every method returns want, and returns the errors.
func requireAllFail(ctx context.Context, t *testing.T, b Backend, want error) []error {
	t.Helper()
	_, loadErr := b.Load(ctx, "config", 0, 10)
	_, listErr := b.List(ctx, "snapshots")
	_, childrenErr := b.Children(ctx, "web")
	errs := []error{loadErr, listErr, childrenErr, b.Create(ctx, "config", []byte("a")), b.Save(ctx, "locks/a", []byte("a")), b.Remove(ctx, "locks/a")}
	for i, err := range errs {
		require.ErrorIs(t, err, want, "method %d", i)
		require.NotErrorIs(t, err, ErrNotFound, "method %d", i)
	}
	return errs
}

// CheckBackend exports testBackend to the external tests.
var CheckBackend = testBackend

func TestDirectory(t *testing.T) { testBackend(t, NewDirectory(t.TempDir())) }

func TestMissingDirectoryIsUnavailable(t *testing.T) {
	dir := t.TempDir()
	missing := filepath.Join(dir, "missing")
	requireAllFail(t.Context(), t, NewDirectory(missing), ErrUnavailable)

	require.NoError(t, os.Symlink(missing, filepath.Join(dir, "link")))
	requireAllFail(t.Context(), t, Sub(NewDirectory(dir), "link/web/db"), ErrUnavailable)
	require.NoDirExists(t, missing)

	require.NoError(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	requireAllFail(t.Context(), t, NewDirectory(filepath.Join(dir, "file")), ErrUnavailable)
}

// Two writes left temporary files. List must hide both, and remove only the old one.
func TestDirectoryRemovesAbandonedFiles(t *testing.T) {
	dir := t.TempDir()
	old, recent := filepath.Join(dir, "index", temporaryPrefix+"1"), filepath.Join(dir, "index", temporaryPrefix+"2")
	require.NoError(t, os.Mkdir(filepath.Dir(old), 0o700))
	require.NoError(t, os.WriteFile(old, nil, 0o600))
	require.NoError(t, os.WriteFile(recent, nil, 0o600))
	require.NoError(t, os.Chtimes(old, time.Time{}, time.Now().Add(-2*temporaryLifetime)))
	files, err := NewDirectory(dir).List(t.Context(), "index")
	require.NoError(t, err)
	require.Empty(t, files)
	require.NoFileExists(t, old)
	require.FileExists(t, recent)
}
