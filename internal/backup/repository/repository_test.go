package repository

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

func TestOpenDistinguishesFailures(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	open := func(f *fixture, passwords ...string) error {
		_, err := Open(t.Context(), f.memory, passwords, f.options())
		return err
	}
	require.ErrorIs(t, open(f, password), ErrNotFound)
	require.Empty(t, f.memory.Files())
	f.backup(files{"a": "text"})
	require.NoError(t, open(f, "other", password))
	require.ErrorIs(t, open(f, "other"), ErrWrongPassword)
	_, err := Init(t.Context(), f.memory, []string{"other"}, f.options())
	require.ErrorIs(t, err, ErrWrongPassword)

	for _, name := range []string{configFile, f.names(keysDir)[0]} {
		missing, corrupt := f.with(t, f.memory.Clone()), f.with(t, f.memory.Clone())
		require.NoError(t, missing.memory.Remove(t.Context(), name))
		corrupt.corrupt(name, 0)
		for _, damaged := range []*fixture{missing, corrupt} {
			_, err = Init(t.Context(), damaged.memory, []string{password}, f.options())
			require.ErrorIs(t, err, ErrDamaged, name)
		}
	}
	f.memory.SetFault(func(teststorage.Op, string) error { return errOutage })
	require.ErrorIs(t, open(f, password), storage.ErrUnavailable)
}

// Two processes create a repository at once. Both must end up with the same key, and no other key must remain.
func TestConcurrentInit(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{keysDir, configFile} {
		f := newFixture(t)
		var s Snapshot
		f.before(teststorage.OpSave, dir, func() { s = f.backup(files{"a": "text"}) })
		requireFiles(t, f.open(), s, files{"a": "text"})
		require.Len(t, f.names(keysDir), 1)
	}
}

// The storage is emptied, and then gets another repository. An open Repository must neither list nor write anything.
func TestReplacedRepositoryIsNoticed(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r := f.open()
	for name := range f.memory.Files() {
		require.NoError(t, f.memory.Remove(t.Context(), name))
	}
	_, err := r.Snapshots(t.Context())
	require.ErrorIs(t, err, ErrNotFound)
	f.open()
	_, err = r.Begin(t.Context(), 0)
	require.ErrorIs(t, err, storage.ErrUnavailable)
}

func TestSnapshotKeepsItsFields(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	want := Snapshot{
		Generation: 3, AuthorizedKey: "ssh-ed25519 AAAA== a,b", Kind: Final, Inconsistent: true, Size: 4, Paths: []string{"/data"},
		AppliedFrom: []string{"web/db@0123abcd"},
	}
	s, err := backup(t.Context(), f.open(), files{"a": "text"}, want)
	require.NoError(t, err)
	want.ID, want.Tree, want.Time, want.Sequence = s.ID, s.Tree, start, 1
	require.Equal(t, Snapshots{want}, f.snapshots())

	found, err := f.snapshots().Find(s.ID.Short())
	require.NoError(t, err)
	require.Equal(t, want, found)
	_, err = f.snapshots().Find("")
	require.ErrorIs(t, err, ErrSnapshotNotFound)
	_, err = Snapshots{{ID: format.ID{1, 2}}, {ID: format.ID{1, 3}}}.Find("01")
	require.ErrorIs(t, err, ErrAmbiguousID)
}

// The clock is set back between two backups, and the first backup expires. The second must be the newest, and must remember
// the applied value.
func TestOrderAndAppliedValuesSurviveWrongClock(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	claim := scheduled
	claim.AppliedFrom = []string{"none"}
	_, err := backup(t.Context(), f.open(), files{"a": "old"}, claim)
	require.NoError(t, err)
	f.advance(-100 * day)
	s := f.backup(files{"a": "new"})
	require.Equal(t, s.ID, f.snapshots().Newest().ID)
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	require.Len(t, f.snapshots(), 2)

	f.advance(200 * day)
	f.backup(files{"a": "newer"})
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	require.Len(t, f.snapshots(), 1)
	require.Equal(t, []string{"none"}, f.snapshots().AppliedFrom())
}

func TestOnlyHighestGenerationAddsBackups(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	tree := f.backup(files{"a": "text"}).Tree
	add := func(generation int64, key string) error {
		_, err := addSnapshot(t.Context(), f.open(), Snapshot{Tree: tree, Generation: generation, AuthorizedKey: key, Kind: Claim})
		return err
	}
	require.NoError(t, add(2, "second"))
	require.ErrorIs(t, add(1, scheduled.AuthorizedKey), ErrSuperseded)
	require.ErrorIs(t, add(2, "a"), ErrSuperseded)
	require.ErrorIs(t, add(2, "z"), ErrSuperseded)
	require.ErrorIs(t, add(0, "second"), format.ErrInvalid)
	require.NoError(t, add(2, "second"))

	// Another guest claims the repository between the check and the write.
	f.before(teststorage.OpSave, snapshotsDir, func() { require.NoError(t, add(3, "third")) })
	require.ErrorIs(t, add(2, "second"), ErrSuperseded)
	require.Len(t, f.snapshots(), 4)

	// Two guests claim the same generation at once. Only one of them can add backups afterwards.
	f.before(teststorage.OpSave, snapshotsDir, func() { require.NoError(t, add(4, "a")) })
	require.NoError(t, add(4, "b"))
	require.ErrorIs(t, add(4, "a"), ErrSuperseded)
	require.NoError(t, add(4, "b"))
}

func TestSizeLimit(t *testing.T) {
	t.Parallel()
	const limit = 10000
	f := newFixture(t)
	s := f.backup(files{"a": noise(1, 5000)})
	w, err := f.open().Begin(t.Context(), limit)
	require.NoError(t, err)
	for seed := byte(2); err == nil; seed++ {
		_, err = w.SaveBlob(t.Context(), format.DataBlob, []byte(noise(seed, 1000)))
	}
	require.ErrorIs(t, err, ErrFull)
	require.NoError(t, w.Close(t.Context()))
	require.InDelta(t, limit-750, f.size(), 750)

	// A full repository accepts a backup without new data, and pruning frees the data of the refused backup.
	w, err = f.open().Begin(t.Context(), 1)
	require.NoError(t, err)
	s.Tree, err = saveFiles(t.Context(), w, files{"a": noise(1, 5000)})
	require.NoError(t, err)
	_, err = w.Commit(t.Context(), s)
	require.NoError(t, err)
	require.NoError(t, w.Close(t.Context()))
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	require.Less(t, f.size(), int64(6500))
}

func TestCopy(t *testing.T) {
	t.Parallel()
	source, f := newFixture(t), newFixture(t)
	content := files{"a": noise(1, 3*format.ChunkSize)}
	original := source.backup(content)
	own := f.backup(files{"b": "text"})

	_, err := f.open().Copy(t.Context(), source.open(), original, format.ChunkSize*2, nil)
	require.ErrorIs(t, err, ErrFull)
	var progress int64
	copied, err := f.open().Copy(t.Context(), source.open(), original, 0, func(bytes int64) { progress = bytes })
	require.NoError(t, err)
	require.EqualValues(t, 2*format.ChunkSize, progress, "the retry must read only the missing chunks")
	require.Equal(t, original.ID, copied.CopyOf)

	again, err := f.open().Copy(t.Context(), source.open(), original, 0, nil)
	require.NoError(t, err)
	require.Equal(t, copied, again)
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	require.Equal(t, Snapshots{own, copied}, f.snapshots())
	requireResticRestores(t, f.restic(), copied, content)
}

func TestHourlyBackupsLeaveFewFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	content := files{}
	var s Snapshot
	for i := range 2 * compactionThreshold {
		content[fmt.Sprint(i)] = noise(byte(i), 100)
		s = f.backup(content)
		f.advance(time.Hour)
		require.Less(t, len(f.names(indexDir)), compactionThreshold)
	}
	require.NoError(t, f.open().Prune(t.Context(), Policy{KeepDays: 30}))
	require.Len(t, f.names(indexDir), 1)
	require.Len(t, f.names(dataDir), 2)
	requireFiles(t, f.open(), s, content)

	before := f.memory.Files()
	require.NoError(t, f.open().Prune(t.Context(), Policy{KeepDays: 30}))
	require.Equal(t, before, f.memory.Files(), "pruning again must change nothing")
}

func TestRestoreReadsAhead(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	content := files{"a": noise(1, packSize)}
	s := f.backup(content)
	reads := 0
	f.memory.SetFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpLoad && filepath.Dir(filepath.Dir(name)) == dataDir {
			reads++
		}
		return nil
	})
	requireFiles(t, f.open(), s, content)
	require.LessOrEqual(t, reads, 3)
}

// One of two snapshot files is corrupt. Only the older one can be omitted from the list, and pruning must remove no data.
func TestUnreadableSnapshot(t *testing.T) {
	t.Parallel()
	f, dir := newFixture(t), t.TempDir()
	open := func() *Repository {
		r, err := Init(t.Context(), storage.NewDirectory(dir), []string{password}, f.options())
		require.NoError(t, err)
		return r
	}
	first, err := backup(t.Context(), open(), files{"a": "first"}, scheduled)
	require.NoError(t, err)
	second, err := backup(t.Context(), open(), files{"a": "second"}, scheduled)
	require.NoError(t, err)
	path := filepath.Join(dir, fileName(snapshotsDir, first.ID))
	require.NoError(t, os.WriteFile(path, []byte("junk"), 0o600))
	_, err = open().Snapshots(t.Context())
	require.ErrorIs(t, err, ErrDamaged)

	require.NoError(t, os.Chtimes(path, start, start))
	list, err := open().Snapshots(t.Context())
	require.NoError(t, err)
	require.Equal(t, Snapshots{second}, list)
	require.ErrorContains(t, open().Check(t.Context()), first.ID.String())
	require.ErrorIs(t, open().Prune(t.Context(), oneDay), ErrDamaged)
	requireFiles(t, open(), first, files{"a": "first"})
}
