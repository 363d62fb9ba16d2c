package repository

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

// A second controller starts a backup before each storage operation of pruning in turn. The backup reuses the chunks that
// pruning is about to remove. It must succeed at once, and pruning must not damage it.
func TestBackupInterruptsPruningAtEveryOperation(t *testing.T) {
	t.Parallel()
	base := newFixture(t)
	s, kept := base.history()
	revived := files{"old": noise(3, 30000), "gone": noise(4, 30000), "shared": kept["shared"]}
	interrupted := 0
	for at := 0; ; at++ {
		f := base.with(t, base.memory.Clone())
		r := f.open()
		var added Snapshot
		calls := 0
		f.setFault(func(teststorage.Op, string) error {
			if calls++; calls == at+1 {
				f.memory.SetFault(nil)
				added = f.backup(revived)
			}
			return nil
		})
		if err := r.Prune(t.Context(), oneDay); err != nil {
			require.ErrorIs(t, err, ErrLocked, "operation %d", at)
			interrupted++
		}
		if calls <= at {
			break
		}
		// LoadBlob would also find a blob that the index has lost, but isComplete uses only the index.
		w, err := f.open().Begin(t.Context(), 0)
		require.NoError(t, err)
		for _, snapshot := range []Snapshot{s, added} {
			complete, err := isComplete(t.Context(), w, snapshot.Tree)
			require.NoError(t, err)
			require.True(t, complete, "operation %d", at)
		}
		require.NoError(t, w.Close(t.Context()))
		require.NoError(t, f.open().Check(t.Context()), "operation %d", at)
		require.NoError(t, f.open().Prune(t.Context(), oneDay), "operation %d", at)
		requireFiles(t, f.open(), added, revived)
	}
	require.Positive(t, interrupted)
}

// A backup stalls before each storage operation in turn, until its lock expires and another controller prunes. The backup
// must either fail without a snapshot or be intact.
func TestPruningOvertakesStalledBackup(t *testing.T) {
	t.Parallel()
	base := newFixture(t)
	base.history()
	revived := files{"gone": noise(4, 30000), "fresh": noise(5, 100)}
	failed := 0
	for at := 0; ; at++ {
		f := base.with(t, base.memory.Clone())
		r := f.open()
		calls := 0
		f.setFault(func(teststorage.Op, string) error {
			if calls++; calls == at+1 {
				f.memory.SetFault(nil)
				f.advance(LockExpiry + time.Second)
				require.NoError(t, f.open().Prune(t.Context(), oneDay))
			}
			return nil
		})
		s, err := backup(t.Context(), r, revived, scheduled)
		if calls <= at {
			break
		}
		if err != nil {
			failed++
			require.ErrorIs(t, err, ErrLocked, "operation %d", at)
			require.Len(t, f.snapshots(), 1, "operation %d", at)
			s, err = backup(t.Context(), r, revived, scheduled)
			require.NoError(t, err, "operation %d", at)
		}
		requireFiles(t, f.open(), s, revived)
	}
	require.Positive(t, failed)
}

func TestRefreshedLockBlocksPruning(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, err := f.open().Begin(t.Context(), 0)
	require.NoError(t, err)
	for range 3 {
		f.advance(LockExpiry - time.Minute)
		require.ErrorIs(t, f.open().Prune(t.Context(), oneDay), ErrLocked)
		require.NoError(t, w.lock.refresh(t.Context()))
		require.Len(t, f.names(locksDir), 1)
	}
	f.advance(LockExpiry + time.Minute)
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	require.ErrorIs(t, w.lock.refresh(t.Context()), ErrLocked)
	require.Empty(t, f.names(locksDir))
	require.NoError(t, w.Close(t.Context()))
}

// Restic holds an exclusive lock. It must block a backup until it expires, and must not block a restore.
func TestResticLockIsRespected(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	content := files{"a": "text"}
	s := f.backup(content)
	_, err := f.open().saveJSON(t.Context(), locksDir, storedLock{Time: start, Exclusive: true, Hostname: "laptop", PID: 7})
	require.NoError(t, err)
	f.advance(LockExpiry - time.Second)
	_, err = f.open().Begin(t.Context(), 0)
	require.ErrorIs(t, err, ErrLocked)
	require.ErrorContains(t, err, `process 7 on "laptop"`)
	requireFiles(t, f.open(), s, content)
	f.advance(2 * time.Second)
	f.backup(content)
	require.Empty(t, f.names(locksDir))
}

// A controller's clock is a year ahead of the clock that wrote a lock. The age of the lock's file must decide the expiry.
func TestLocksExpireByStorageClock(t *testing.T) {
	t.Parallel()
	f, dir := newFixture(t), t.TempDir()
	r, err := Init(t.Context(), storage.NewDirectory(dir), []string{password}, f.options())
	require.NoError(t, err)
	id, err := r.saveJSON(t.Context(), locksDir, storedLock{Time: start, Exclusive: true})
	require.NoError(t, err)
	f.advance(365 * day)
	require.ErrorIs(t, r.Prune(t.Context(), oneDay), ErrLocked)

	f.clock.SetTime(start.Add(-365 * day))
	old := time.Now().Add(-LockExpiry - time.Minute)
	require.NoError(t, os.Chtimes(filepath.Join(dir, fileName(locksDir, id)), old, old))
	require.NoError(t, r.Prune(t.Context(), oneDay))
}

func TestCanceledBackupKeepsChunksAndReleasesLock(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	w, err := f.open().Begin(ctx, 0)
	require.NoError(t, err)
	_, err = saveFiles(ctx, w, files{"a": strings.Repeat("a", 100)})
	require.NoError(t, err)
	cancel()
	require.NoError(t, w.Close(ctx))
	require.Empty(t, f.names(locksDir))
	require.Len(t, f.names(dataDir), 2)
}

// A reader has loaded the index, and pruning then moves a chunk to another pack. The reader must find the chunk.
func TestRestoreBesidePruning(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s, kept := f.history()
	reader := f.open()
	_, err := reader.LoadBlob(t.Context(), format.TreeBlob, s.Tree)
	require.NoError(t, err)
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	requireFiles(t, reader, s, kept)
	require.Empty(t, f.names(damagedDir))
}

// One Writer has only buffered a tree. A second Writer of the same Repository must not commit that tree.
func TestBufferedBlobsBelongToTheirWriter(t *testing.T) {
	t.Parallel()
	r := newFixture(t).open()
	w, err := r.Begin(t.Context(), 0)
	require.NoError(t, err)
	s := scheduled
	s.Tree, err = saveFiles(t.Context(), w, files{"a": "text"})
	require.NoError(t, err)
	complete, err := isComplete(t.Context(), w, s.Tree)
	require.NoError(t, err)
	require.True(t, complete)
	_, err = addSnapshot(t.Context(), r, s)
	require.ErrorIs(t, err, ErrDamaged)
	require.NoError(t, w.Close(t.Context()))
	_, err = addSnapshot(t.Context(), r, s)
	require.NoError(t, err)
}
