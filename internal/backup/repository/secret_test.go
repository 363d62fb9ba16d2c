package repository

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

func (f *fixture) backupWithSecret(value string) Snapshot {
	f.t.Helper()
	ctx, s := f.t.Context(), scheduled
	w, err := f.open().Begin(ctx, 0)
	require.NoError(f.t, err)
	s.Tree, err = saveFiles(ctx, w, files{"file": "content"})
	require.NoError(f.t, err)
	s.Secret, err = w.SaveSecret(ctx, map[string][]byte{"token": []byte(value)})
	require.NoError(f.t, err)
	s, err = w.Commit(ctx, s)
	require.NoError(f.t, errors.Join(err, w.Close(ctx)))
	return s
}

func TestEachSecretIsStoredOnceUntilItsBackupsExpire(t *testing.T) {
	f := newFixture(t)
	for _, value := range []string{"first-token", "second-token", "first-token"} {
		f.backupWithSecret(value)
	}
	require.Len(t, f.names(secretsDir), 2)
	f.advance(3 * day)
	s := f.backupWithSecret("second-token")
	require.NoError(t, f.open().Prune(t.Context(), Policy{KeepDays: 1}))
	require.Len(t, f.names(secretsDir), 1)
	data, err := f.open().Secret(t.Context(), f.snapshots()[0].Secret)
	require.NoError(t, err)
	require.Equal(t, "second-token", string(data["token"]))

	f.corrupt(fileName(secretsDir, s.Secret), 20)
	_, err = f.open().Secret(t.Context(), s.Secret)
	require.ErrorIs(t, err, ErrDamaged)
	_, err = f.open().Secret(t.Context(), f.backupWithSecret("second-token").Secret)
	require.NoError(t, err, "the next backup repairs the file")
	f.restic().Check(t)
}

func TestVerifyFindsAMissingPackBeyondItsLimit(t *testing.T) {
	f := newFixture(t)
	s := f.backup(files{"file": "content"})
	require.NoError(t, f.open().Verify(t.Context(), s.Tree, 0))
	pack, _ := f.packOf(format.DataBlob, format.Hash([]byte("content")))
	require.NoError(t, f.open().backend.Remove(t.Context(), pack))
	require.ErrorIs(t, f.open().Verify(t.Context(), s.Tree, 0), ErrDamaged)
}

func TestReadFileFollowsLinks(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	w, err := f.open().Begin(ctx, 0)
	require.NoError(t, err)
	chunk, err := w.SaveBlob(ctx, format.DataBlob, []byte("content"))
	require.NoError(t, err)
	dir, err := saveTree(ctx, w, format.Tree{Nodes: []format.Node{{Name: "file", Type: format.File, Size: 7, Content: []format.ID{chunk}}}})
	require.NoError(t, err)
	s := scheduled
	s.Tree, err = saveTree(ctx, w, format.Tree{Nodes: []format.Node{
		{Name: "absolute", Type: format.Symlink, LinkTarget: "/dir"}, {Name: "dir", Type: format.Dir, Subtree: &dir},
		{Name: "loop", Type: format.Symlink, LinkTarget: "loop"}, {Name: "relative", Type: format.Symlink, LinkTarget: "../dir"},
	}})
	require.NoError(t, err)
	_, err = w.Commit(ctx, s)
	require.NoError(t, errors.Join(err, w.Close(ctx)))
	for name, want := range map[string]string{"/absolute/file": "content", "/relative/file": "content", "/loop/file": "", "/dir": "", "/dir/file/x": ""} {
		content, err := f.open().ReadFile(ctx, s.Tree, name, 100)
		require.Equal(t, want, string(content), name)
		require.Equal(t, want == "", errors.Is(err, fs.ErrNotExist), name)
	}
}

func TestInterruptedMirrorHasOnlyCompleteSnapshots(t *testing.T) {
	f := newFixture(t)
	s := f.backupWithSecret("token")
	for saves := int32(0); ; saves++ {
		to := teststorage.NewMemory()
		var left atomic.Int32
		left.Store(saves)
		to.SetFault(func(op teststorage.Op, _ string) error {
			if op == teststorage.OpSave && left.Add(-1) < 0 {
				return storage.ErrUnavailable
			}
			return nil
		})
		interrupted := (&Mirror{From: f.open().backend, To: to}).Finish(t.Context())
		to.SetFault(nil)
		copied := f.with(t, to)
		require.Equal(t, interrupted == nil, len(copied.names(snapshotsDir)) > 0)
		require.NoError(t, (&Mirror{From: f.open().backend, To: to}).Finish(t.Context()))
		requireFiles(t, copied.open(), s, files{"file": "content"})
		require.Len(t, copied.names(secretsDir), 1)
		if interrupted == nil {
			break
		}
	}
	require.ErrorContains(t, (&Mirror{From: f.open().backend, To: newFixture(t).open().backend}).Finish(t.Context()), "a different repository")
}

func TestMirrorFinishesWithOnlyWhatHasChanged(t *testing.T) {
	f, to := newFixture(t), teststorage.NewMemory()
	f.backupWithSecret("first")
	m := &Mirror{From: f.open().backend, To: to}
	pruned := fmt.Sprintf("%s/00/%x", dataDir, sha256.Sum256([]byte("pruned")))
	require.NoError(t, m.From.Save(t.Context(), pruned, []byte("pruned")))
	require.NoError(t, m.Begin(t.Context()))
	copied := f.with(t, to)
	early := copied.names(dataDir)
	require.ElementsMatch(t, f.names(dataDir), early)
	require.Empty(t, copied.names(snapshotsDir))

	require.NoError(t, m.From.Remove(t.Context(), pruned))
	later := f.backupWithSecret("second")
	to.SetFault(func(_ teststorage.Op, name string) error {
		if name != pruned && slices.ContainsFunc(early, func(pack string) bool { return strings.HasSuffix(name, pack) }) {
			return fmt.Errorf("%s is transferred again", name)
		}
		return nil
	})
	require.NoError(t, m.Finish(t.Context()))
	to.SetFault(nil)
	require.ElementsMatch(t, f.names(dataDir), copied.names(dataDir))
	requireFiles(t, copied.open(), later, files{"file": "content"})
}
