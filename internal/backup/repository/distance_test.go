package repository

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

// inBubble runs a test with a fake clock. Such a test must not be parallel, because all tests share the memory budget.
func inBubble(t *testing.T, test func(*testing.T, *fixture)) {
	newFixture(t).history() // The compressor's channels must not belong to the bubble.
	synctest.Test(t, func(t *testing.T) { test(t, newFixture(t)) })
	require.True(t, budget.TryAcquire(memoryBudget), "an operation has kept a part of the budget")
	budget.Release(memoryBudget)
}

// scatter writes backups of which each adds one directory, and returns the last one, which uses every pack.
func (f *fixture) scatter(backups int) Snapshot {
	ctx, r, s := f.t.Context(), f.open(), scheduled
	var root format.Tree
	for i := range backups {
		w, err := r.Begin(ctx, 0)
		require.NoError(f.t, err)
		dir, err := saveFiles(ctx, w, files{"file": fmt.Sprint(i)})
		require.NoError(f.t, err)
		root.Nodes = append(root.Nodes, format.Node{Name: fmt.Sprintf("%04d", i), Type: format.Dir, Mode: fs.ModeDir, Subtree: &dir})
		s.Tree, err = saveTree(ctx, w, root)
		require.NoError(f.t, err)
		s, err = w.Commit(ctx, s)
		require.NoError(f.t, err)
		require.NoError(f.t, w.Close(ctx))
	}
	return s
}

func TestLongHistoryNeedsFewRequestsInARow(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		ctx, s := t.Context(), f.scatter(100)
		f.advance(2 * day)
		for _, tc := range []struct {
			name  string
			limit int
			run   func(*Repository) error
		}{
			{"list", 8, func(r *Repository) error { _, err := r.Snapshots(ctx); return err }},
			{"read back", 16, func(r *Repository) error { return r.ReadBack(ctx, s.Tree) }},
			{"copy", 16, func(r *Repository) error { _, err := newFixture(t).open().Copy(ctx, r, s, 0, nil); return err }},
			{"commit", 25, func(r *Repository) error { _, err := addSnapshot(ctx, r, s); return err }},
			{"check", 20, func(r *Repository) error { return r.Check(ctx) }},
			{"prune", 70, func(r *Repository) error { return r.Prune(ctx, oneDay) }},
		} {
			assert.LessOrEqual(t, f.memory.RoundTrips(func() { require.NoError(t, tc.run(f.open())) }), tc.limit, tc.name)
		}
		require.Len(t, f.snapshots(), 1)
		require.NoError(t, f.open().ReadBack(ctx, s.Tree))
	})
}

func TestLargeBackupNeedsFewRequestsInARow(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		f.open()
		var s Snapshot
		assert.LessOrEqual(t, f.memory.RoundTrips(func() { s = f.backup(files{"a": noise(1, 30*packSize)}) }), 32, "backup")
		assert.LessOrEqual(t, f.memory.RoundTrips(func() { require.NoError(t, f.open().ReadBack(t.Context(), s.Tree)) }), 10, "read back")
	})
}

// Other operations have used up the budget. A backup and a restore must still work, with one pack at a time.
func TestOperationsContinueWithoutBudget(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		require.True(t, budget.TryAcquire(memoryBudget))
		defer budget.Release(memoryBudget)
		var open atomic.Int32
		f.memory.SetFault(func(_ teststorage.Op, name string) error {
			if strings.HasPrefix(name, dataDir+"/") {
				assert.EqualValues(t, 1, open.Add(1), "requests for packs")
				time.Sleep(time.Millisecond)
				open.Add(-1)
			}
			return nil
		})
		s := f.backup(files{"a": noise(1, 4*packSize)})
		require.NoError(t, f.open().ReadBack(t.Context(), s.Tree))
	})
}

// One of several concurrent uploads fails late. No index may list that pack, and the retry must send only what is missing.
func TestFailedUploadIsNeverIndexed(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		content := files{"a": noise(1, 6*packSize)}
		var packs atomic.Int32
		f.memory.SetFault(func(op teststorage.Op, name string) error {
			if op == teststorage.OpSave && strings.HasPrefix(name, dataDir) && packs.Add(1) == 4 {
				time.Sleep(time.Second)
				return errOutage
			}
			return nil
		})
		_, err := backup(t.Context(), f.open(), content, scheduled)
		require.ErrorIs(t, err, errOutage)
		require.Empty(t, f.snapshots())
		require.NoError(t, f.open().Check(t.Context()))
		requireFiles(t, f.open(), f.backup(content), content)
		require.Less(t, f.size(), int64(6*packSize+100000))
	})
}

func TestListReadsOnlyTheTopOfEachRepository(t *testing.T) {
	t.Parallel()
	memory := teststorage.NewMemory()
	for _, name := range []string{"web/db/config", "web/db/data/ab/config", "web/app/config", "config/data/config", "other/a/b/config"} {
		require.NoError(t, memory.Save(t.Context(), name, nil))
	}
	found, err := List(t.Context(), withoutList{memory}, 2)
	require.NoError(t, err)
	require.Equal(t, []string{"config/data", "web/app", "web/db"}, found)
}

type withoutList struct{ *teststorage.Memory }

func (withoutList) List(context.Context, string) ([]storage.File, error) { return nil, errOutage }
