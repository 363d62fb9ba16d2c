package repository

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

// crashes runs an operation, and then calls check in parallel with each state that a crash can leave.
func (f *fixture) crashes(operation func(), check func(*testing.T, *fixture)) {
	var names []string
	var states []*teststorage.Memory
	f.setFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpSave || op == teststorage.OpRemove {
			dir, _, _ := strings.Cut(name, "/")
			names, states = append(names, fmt.Sprintf("%d before %s %s", len(names), op, dir)), append(states, f.memory.Clone())
		}
		return nil
	})
	operation()
	f.memory.SetFault(nil)
	require.NotEmpty(f.t, states)
	names, states = append(names, "after the last write"), append(states, f.memory.Clone())
	for i, state := range states {
		f.t.Run(names[i], func(t *testing.T) {
			t.Parallel()
			check(t, f.with(t, state))
		})
	}
}

// requireRecovery checks that a backup works at once after a crash, and that pruning later leaves only used data.
func (f *fixture) requireRecovery(content files) {
	s := f.backup(content)
	f.advance(LockExpiry + time.Second)
	require.NoError(f.t, f.open().Check(f.t.Context()))
	require.NoError(f.t, f.open().Prune(f.t.Context(), oneDay))
	requireFiles(f.t, f.open(), s, content)
	require.Empty(f.t, f.names(locksDir))
	used := 0
	for _, data := range content {
		used += len(data)
	}
	require.Less(f.t, f.size(), int64(used+5000))
}

func TestCrashAtEveryWriteOfInit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.crashes(func() { f.open() }, func(t *testing.T, f *fixture) {
		f.backup(files{"a": "text"})
		require.Len(t, f.names(keysDir), 1)
		f.restic().Check(t)
	})
}

// The second backup fills more than one pack. After each crash, restic must accept the repository and restore its newest backup.
func TestCrashAtEveryWriteOfBackup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first := files{"a": noise(1, 1000)}
	second := files{"a": first["a"], "b": noise(2, packSize+1000)}
	f.backup(first)
	f.advance(time.Hour)
	f.crashes(func() { f.backup(second) }, func(t *testing.T, f *fixture) {
		list, restic := f.snapshots(), f.restic()
		restic.Check(t)
		requireResticRestores(t, restic, list[0], []files{first, second}[len(list)-1])
		f.requireRecovery(second)
	})
}

func TestCrashAtEveryWriteOfPruning(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s, kept := f.history()
	f.crashes(func() { require.NoError(t, f.open().Prune(t.Context(), oneDay)) }, func(t *testing.T, f *fixture) {
		restic := f.restic()
		restic.Check(t)
		requireResticRestores(t, restic, s, kept)
		f.requireRecovery(kept)
	})
}

// A backup merges many index files when it ends. After each crash, the index must still list the blobs of all backups.
func TestCrashAtEveryWriteOfCompaction(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for i := range compactionThreshold - 1 {
		f.backup(files{"a": fmt.Sprint(i)})
	}
	f.crashes(func() { f.backup(files{"a": "last"}) }, func(t *testing.T, f *fixture) {
		w, err := f.open().Begin(t.Context(), 0)
		require.NoError(t, err)
		for _, s := range f.snapshots() {
			complete, err := isComplete(t.Context(), w, s.Tree)
			require.NoError(t, err)
			require.True(t, complete, "backup %d is incomplete", s.Sequence)
		}
		require.NoError(t, w.Close(t.Context()))
	})
	require.Len(t, f.names(indexDir), 1)
	f.restic().Check(t)
}

// Each storage operation fails in turn, either once or for the rest of the run. The failure must never look like damage or
// absence, and the same Repository must work again at once.
func TestOutageAtEveryOperation(t *testing.T) {
	t.Parallel()
	base := newFixture(t)
	s, kept := base.history()
	next := files{"shared": kept["shared"], "next": "text"}
	for _, lasting := range []bool{false, true} {
		for failAt, calls := 0, 1; failAt < calls; failAt++ {
			f := base.with(t, base.memory.Clone())
			r := f.open()
			run := func() error {
				if _, err := backup(t.Context(), r, next, scheduled); err != nil {
					return err
				}
				if err := r.Check(t.Context()); err != nil {
					return err
				}
				return r.Prune(t.Context(), oneDay)
			}
			calls = 0
			f.setFault(func(teststorage.Op, string) error {
				if calls++; calls-1 == failAt || lasting && calls > failAt {
					return errOutage
				}
				return nil
			})
			if err := run(); err != nil {
				require.ErrorIs(t, err, storage.ErrUnavailable, "operation %d", failAt)
				require.NotErrorIs(t, err, ErrDamaged, "operation %d", failAt)
				calls = failAt + 2
			}
			f.memory.SetFault(nil)
			requireFiles(t, f.open(), s, kept)
			require.NoError(t, run(), "after operation %d failed", failAt)
			requireFiles(t, f.open(), s, kept)
			requireFiles(t, f.open(), f.snapshots()[0], next)
			require.Empty(t, f.names(locksDir))
		}
	}
}

// A process crashes after it has stored one pack and its index. The retry must store only the rest.
func TestRetrySkipsStoredChunks(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	content := files{"a": noise(1, packSize+packSize/2)}
	w, err := f.open().Begin(t.Context(), 0)
	require.NoError(t, err)
	_, err = saveFiles(t.Context(), w, content)
	require.NoError(t, err)
	crashed := f.with(t, f.memory.Clone())
	require.NoError(t, w.Close(t.Context()))

	require.Empty(t, crashed.snapshots())
	require.GreaterOrEqual(t, crashed.size(), int64(packSize))
	s := crashed.backup(content)
	require.Less(t, crashed.size(), int64(len(content["a"])+10000))
	requireFiles(t, crashed.open(), s, content)

	// Close has stored the buffered chunks too.
	packs := f.names(dataDir)
	f.backup(content)
	require.Equal(t, packs, f.names(dataDir))
}

// On a full disk, pruning replaces one index file at a time.
func TestCrashAtEveryWriteOfPruningFullStorage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s, kept := f.history()
	f.crashes(func() { require.NoError(t, f.open().Prune(t.Context(), Policy{KeepDays: 1, Full: true})) }, func(t *testing.T, f *fixture) {
		requireFiles(t, f.open(), s, kept)
		f.requireRecovery(kept)
	})
}
