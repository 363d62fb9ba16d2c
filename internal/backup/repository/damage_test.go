package repository

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

// checkForMonth runs Check on 30 days, and returns the last error.
func (f *fixture) checkForMonth() (err error) {
	for range checkDays {
		err = f.open().Check(f.t.Context())
		f.advance(day)
	}
	return err
}

func TestCheckReadsEachPackOnceInThirtyDays(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for i := range byte(10) {
		f.backup(files{"a": noise(i, 100)})
	}
	reads := map[string]int{}
	f.setFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpLoad {
			reads[name]++
		}
		return nil
	})
	require.NoError(t, f.checkForMonth())
	for _, name := range f.names(dataDir) {
		require.Equal(t, 1, reads[name], "reads of %s", name)
	}
}

// A pack loses data. Check and Prune must report that, and the next backup must repair the earlier backup too.
func TestNextBackupRepairsDamage(t *testing.T) {
	t.Parallel()
	content := files{"a": noise(1, 1000), "b": noise(2, 1000)}
	chunk := format.Hash([]byte(content["a"]))
	for name, damage := range map[string]func(*fixture, Snapshot){
		"corrupt chunk": func(f *fixture, _ Snapshot) { f.corrupt(f.packOf(format.DataBlob, chunk)) },
		"corrupt tree":  func(f *fixture, s Snapshot) { f.corrupt(f.packOf(format.TreeBlob, s.Tree)) },
		"missing pack": func(f *fixture, _ Snapshot) {
			name, _ := f.packOf(format.DataBlob, chunk)
			require.NoError(f.t, f.memory.Remove(f.t.Context(), name))
		},
		"truncated pack": func(f *fixture, _ Snapshot) {
			name, _ := f.packOf(format.DataBlob, chunk)
			require.NoError(f.t, f.memory.Save(f.t.Context(), name, f.memory.Files()[name][:500]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			s := f.backup(content)
			damage(f, s)
			require.ErrorIs(t, f.checkForMonth(), ErrDamaged)

			w, err := f.open().Begin(t.Context(), 0)
			require.NoError(t, err)
			complete, err := isComplete(t.Context(), w, s.Tree)
			require.NoError(t, err)
			require.False(t, complete)
			_, err = w.Commit(t.Context(), Snapshot{Tree: s.Tree, Generation: 2, Kind: Claim})
			require.ErrorIs(t, err, ErrDamaged)
			require.NoError(t, w.Close(t.Context()))

			packs := f.names(dataDir)
			err = f.open().Prune(t.Context(), Policy{KeepDays: 2})
			require.ErrorIs(t, err, ErrDamaged)
			require.ErrorContains(t, err, s.ID.Short())
			require.Subset(t, f.names(dataDir), packs)

			f.backup(content)
			requireFiles(t, f.open(), s, content)
			require.NoError(t, f.open().Prune(t.Context(), Policy{KeepDays: 2}))
			require.NoError(t, f.checkForMonth())
			require.Empty(t, f.names(damagedDir))
			f.restic().Check(t)
		})
	}
}

// A restore finds a corrupt chunk. Other processes must stop deduplicating against it, and a backup that uses only the pack's
// other chunks must stay usable.
func TestRestoreMarksDamage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	intact := files{"b": noise(2, 1000)}
	damaged := f.backup(files{"a": noise(1, 1000), "b": intact["b"]})
	s := f.backup(intact)
	chunk := format.Hash([]byte(noise(1, 1000)))
	f.corrupt(f.packOf(format.DataBlob, chunk))
	_, err := readFiles(t.Context(), f.open(), damaged.Tree)
	require.ErrorIs(t, err, ErrDamaged)

	w, err := f.open().Begin(t.Context(), 0)
	require.NoError(t, err)
	require.False(t, w.Has(format.DataBlob, chunk))
	require.NoError(t, w.Close(t.Context()))
	requireFiles(t, f.open(), s, intact)
	_, err = addSnapshot(t.Context(), f.open(), Snapshot{Tree: s.Tree, Generation: 2, Kind: Claim})
	require.NoError(t, err)
}

// The only index file is corrupt or missing. A restore must still work, and pruning must rebuild the index.
func TestLostIndexLosesNoData(t *testing.T) {
	t.Parallel()
	for _, missing := range []bool{false, true} {
		f := newFixture(t)
		content := files{"a": noise(1, 1000)}
		s := f.backup(content)
		if name := f.names(indexDir)[0]; missing {
			require.NoError(t, f.memory.Remove(t.Context(), name))
		} else {
			f.corrupt(name, 0)
			require.ErrorIs(t, f.open().Check(t.Context()), ErrDamaged)
		}
		requireFiles(t, f.open(), s, content)
		require.NoError(t, f.open().Prune(t.Context(), oneDay))
		require.NoError(t, f.open().Check(t.Context()))
		f.restic().Check(t)
	}
}

// Two packs contain a chunk, and one of them is corrupt but not marked. Pruning must keep the intact copy.
func TestPruningKeepsIntactDuplicate(t *testing.T) {
	t.Parallel()
	base := newFixture(t)
	content := files{"a": noise(1, 1000)}
	chunk := handle{format.Hash([]byte(content["a"])), format.DataBlob}
	s := base.backup(content)
	w, err := base.open().Begin(t.Context(), 0)
	require.NoError(t, err)
	require.NoError(t, w.add(t.Context(), chunk, []byte(content["a"])))
	require.NoError(t, w.Close(t.Context()))
	require.Len(t, w.repo.index.copies(chunk), 2)
	for _, l := range w.repo.index.copies(chunk) {
		f := base.with(t, base.memory.Clone())
		f.corrupt(fileName(dataDir, l.pack.id), 0)
		require.NoError(t, f.open().Prune(t.Context(), oneDay))
		requireFiles(t, f.open(), s, content)
	}

	packs := base.names(dataDir)
	trees, _ := base.packOf(format.TreeBlob, s.Tree)
	base.memory.SetFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpLoad && slices.Contains(packs, name) && name != trees {
			return storage.ErrUnavailable
		}
		return nil
	})
	require.ErrorIs(t, base.open().Prune(t.Context(), oneDay), storage.ErrUnavailable)
	require.ElementsMatch(t, packs, base.names(dataDir), "an outage has prevented the verification")
}

// Pruning finds a corrupt chunk while it rewrites a pack. It must report the damage, and keep the pack's other chunks.
func TestPruningFindsDamage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s, kept := f.history()
	f.corrupt(f.packOf(format.DataBlob, format.Hash([]byte(kept["shared"]))))
	require.ErrorIs(t, f.open().Prune(t.Context(), oneDay), ErrDamaged)
	f.backup(kept)
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	requireFiles(t, f.open(), s, kept)
	require.Empty(t, f.names(damagedDir))
}

// The disk fails to read one pack. Check must report damage instead of an outage, and the next backup must replace the pack.
func TestBadSectorCountsAsDamage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	content := files{"a": noise(1, 1000)}
	s := f.backup(content)
	bad, _ := f.packOf(format.DataBlob, format.Hash([]byte(content["a"])))
	f.memory.SetFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpLoad && name == bad {
			return storage.ErrUnreadable
		}
		return nil
	})
	require.ErrorIs(t, f.checkForMonth(), ErrDamaged)
	f.backup(content)
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	requireFiles(t, f.open(), s, content)
	require.NotContains(t, f.names(dataDir), bad)
}

// The repository preloads a backup. A commit of the same tree must read no pack, but must notice a pack or an
// index file that was lost before or after the preload.
func TestPreloadSavesReadsAndHidesNoDamage(t *testing.T) {
	t.Parallel()
	for _, loss := range []string{"none", "pack before", "pack after", "index before", "index after"} {
		t.Run(loss, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.backup(files{"a": "shared"})
			lost := map[string]string{"index": f.names(indexDir)[0]}
			lost["pack"], _ = f.packOf(format.DataBlob, format.Hash([]byte("shared")))
			s := f.backup(files{"b": "shared"})
			lose := func(when string) {
				if kind, found := strings.CutSuffix(loss, when); found {
					require.NoError(t, f.memory.Remove(t.Context(), lost[kind]))
				}
			}
			r := f.open()
			lose(" before")
			r.Preload(t.Context(), s.Tree)
			lose(" after")
			read := false
			f.before(teststorage.OpLoad, dataDir, func() { read = true })
			_, err := addSnapshot(t.Context(), r, s)
			if strings.HasPrefix(loss, "pack") {
				require.ErrorIs(t, err, ErrDamaged)
				return
			}
			require.NoError(t, err) // Commit copies a chunk from a pack that the index lacks.
			require.Equal(t, loss != "none", read, "the commit has read a pack")
		})
	}
}

// A file of each kind is empty or truncated, or appears in that state. A backup must fail or call for a check. Afterwards,
// restic must accept the repository, unless the damage is still reported.
func TestShortFileIsRepairedOrReported(t *testing.T) {
	t.Parallel()
	first, second := files{"a": noise(1, 1000)}, files{"a": noise(1, 1000), "b": "text"}
	for name, tc := range map[string]struct {
		dir             string
		length          int
		extra, reported bool
	}{
		"empty index":        {dir: indexDir},
		"truncated index":    {dir: indexDir, length: 50},
		"extra empty index":  {dir: indexDir, extra: true},
		"empty pack":         {dir: dataDir},
		"empty snapshot":     {dir: snapshotsDir, reported: true},
		"truncated snapshot": {dir: snapshotsDir, length: 50, reported: true},
		"empty key":          {dir: keysDir, reported: true},
		"extra empty key":    {dir: keysDir, extra: true, reported: true},
		"empty config":       {reported: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			old := f.backup(first)
			file := configFile
			switch {
			case tc.extra:
				file = fileName(tc.dir, format.ID{})
			case tc.dir == dataDir:
				file, _ = f.packOf(format.DataBlob, format.Hash([]byte(first["a"])))
			case tc.dir != "":
				file = f.names(tc.dir)[0]
			}
			require.NoError(t, f.memory.Save(t.Context(), file, f.memory.Files()[file][:tc.length]))

			var s Snapshot
			r, err := Open(t.Context(), f.memory, []string{password}, f.options())
			if err == nil {
				s, err = backup(t.Context(), r, second, scheduled)
			}
			if err == nil {
				require.True(t, r.NeedsCheck())
				err = f.open().Check(t.Context())
			}
			if tc.reported {
				require.ErrorIs(t, err, ErrDamaged)
				return
			}
			if tc.dir == indexDir { // No pruning follows a final backup.
				requireResticRestores(t, f.restic(), s, second)
			}
			require.NoError(t, f.open().Prune(t.Context(), oneDay))
			require.NoError(t, f.open().Check(t.Context()))
			f.restic().Check(t)
			requireResticRestores(t, f.restic(), old, first)
		})
	}
}

func TestCheckRereadsTheFilesThatTheRepositoryKnows(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{indexDir, snapshotsDir} {
		f := newFixture(t)
		f.backup(files{"a": "text"})
		r := f.open()
		require.NoError(t, r.Check(t.Context()))
		f.corrupt(f.names(dir)[0], 0)
		require.ErrorIs(t, r.Check(t.Context()), ErrDamaged, dir)
	}
}

func TestDropDamagedRequiresAnIntactNewestBackup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	lost, shared := noise(1, 1000), files{"shared": noise(2, 1000)}
	first := f.backup(files{"lost": lost, "shared": shared["shared"]})
	second := f.backup(files{"lost": lost})
	f.corrupt(f.packOf(format.DataBlob, format.Hash([]byte(lost))))
	require.ErrorIs(t, f.checkForMonth(), ErrDamaged)
	require.ErrorIs(t, f.open().Prune(t.Context(), Policy{DropDamaged: true}), ErrDamaged)
	require.Len(t, f.snapshots(), 2)

	intact := f.backup(shared)
	require.ErrorContains(t, f.open().Prune(t.Context(), Policy{}), "2 of its backups: "+second.ID.Short()+", "+first.ID.Short())
	require.ErrorContains(t, f.open().Prune(t.Context(), Policy{DropDamaged: true, Keep: []format.ID{first.ID}}), "1 of its backups: "+first.ID.Short())
	require.Len(t, f.snapshots(), 2)

	require.NoError(t, f.open().Prune(t.Context(), Policy{DropDamaged: true}))
	require.Len(t, f.snapshots(), 1)
	requireFiles(t, f.open(), intact, shared)
	require.NoError(t, f.checkForMonth())
	f.restic().Check(t)
}
