package transfer_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

// These forms say how FuzzGuestStream turns its input into a guest's output. A mutation of compressed
// or hashed data rarely stays valid, so each form reaches one layer of the requester.
const (
	asStream = iota
	asFrames
	asTree
	forms
)

func guestOutput(t *testing.T, form byte, input []byte) []byte {
	s := &script{t: t}
	switch form % forms {
	case asStream:
		return input
	case asFrames:
		for len(input) >= 3 {
			end := min(len(input), 3+int(binary.BigEndian.Uint16(input[1:])))
			s.add(wire.Kind(input[0]), input[3:end])
			input = input[end:]
		}
	case asTree:
		s.file("a", "content")
		s.dir("b")
		s.result(s.dir("srv", s.rawDir("app", input)))
	}
	return s.bytes()
}

// A real repository has one backup, and a guest sends arbitrary output. The requester must stay within
// its bounds, must accept only a complete tree in the declared path, and must not change the first backup.
func FuzzGuestStream(f *testing.F) {
	for _, c := range streams {
		s := &script{t: f}
		c.write(s)
		var frames []byte
		for _, frame := range s.frames {
			frames = append(binary.BigEndian.AppendUint16(append(frames, byte(frame.Kind)), uint16(len(frame.Payload))), frame.Payload...)
		}
		if len(frames) < 4<<10 {
			f.Add(byte(asFrames), frames)
		}
		f.Add(byte(asStream), s.bytes())
	}
	first := &script{t: f}
	earlier := first.app(first.file("a", "content"), first.dir("b"))
	f.Add(byte(asTree), first.frames[2].Payload)
	base := teststorage.NewMemory()
	_, err := backUp(f, base, first.bytes())
	require.NoError(f, err)

	f.Fuzz(func(t *testing.T, form byte, input []byte) {
		backend, output := base.Clone(), guestOutput(t, form, input)
		result, err := backUp(t, backend, output)
		requirePrintable(t, err)
		r := open(t, backend)
		if err == nil {
			size := readAll(t, r, result.Tree, "")
			require.Equal(t, size, result.Size)
			require.LessOrEqual(t, size, int64(maxSize))
		}
		after := backend.Files()
		for name, data := range base.Files() {
			require.True(t, bytes.Equal(data, after[name]), "the file %s has changed", name)
		}
		require.EqualValues(t, len("content"), readAll(t, r, earlier, ""))

		session, served := replay(output)
		_, err = session.Restore(t.Context(), r, transfer.RestoreOptions{Tree: earlier, Paths: options.Paths})
		requirePrintable(t, err)
		sent := 0
		for _, frame := range readFrames(served) {
			sent += len(frame.Payload)
		}
		require.Less(t, sent, 4<<10)
		require.True(t, maps.EqualFunc(after, backend.Files(), bytes.Equal), "a restore has changed the repository")
	})
}

func open(t testing.TB, backend storage.Backend) *repository.Repository {
	r, err := repository.Init(t.Context(), backend, []string{"password"}, repository.Options{KeyCost: repository.CheapKeyCost})
	require.NoError(t, err)
	return r
}

// counted is a store that adds up the saved bytes.
type counted struct {
	transfer.Store
	saved int
}

func (c *counted) SaveBlob(ctx context.Context, t format.BlobType, data []byte) (format.ID, error) {
	c.saved += len(data)
	return c.Store.SaveBlob(ctx, t, data)
}

// backUp runs a backup with the given output of a guest, and commits the backup if the requester accepts it.
func backUp(t testing.TB, backend storage.Backend, output []byte) (transfer.BackupResult, error) {
	w, err := open(t, backend).Begin(t.Context(), 0)
	require.NoError(t, err)
	defer func() { require.NoError(t, w.Close(t.Context())) }()
	session, _ := replay(output)
	store := &counted{Store: w}
	result, err := session.Backup(t.Context(), store, options)
	require.LessOrEqual(t, store.saved, 9*maxSize)
	if err == nil {
		_, err := w.Commit(t.Context(), repository.Snapshot{Tree: result.Tree, Paths: result.Paths, Generation: 1, AuthorizedKey: "key", Kind: repository.Manual})
		require.NoError(t, err)
	}
	return result, err
}

// readAll reads every blob of a tree, checks the paths, and returns the total length of the files.
func readAll(t *testing.T, r *repository.Repository, id format.ID, dir string) (size int64) {
	encoded, err := r.LoadBlob(t.Context(), format.TreeBlob, id)
	require.NoError(t, err)
	tree, err := format.DecodeTree(encoded)
	require.NoError(t, err)
	for _, n := range tree.Nodes {
		path := dir + "/" + n.Name
		require.True(t, path == "/srv" || strings.HasPrefix(path+"/", "/srv/app/"), "the backup contains %q", path)
		if n.Subtree != nil {
			size += readAll(t, r, *n.Subtree, path)
		}
		for _, id := range n.Content {
			data, err := r.LoadBlob(t.Context(), format.DataBlob, id)
			require.NoError(t, err)
			size += int64(len(data))
		}
	}
	return size
}

func requirePrintable(t *testing.T, err error) {
	t.Helper()
	if err != nil && (len(err.Error()) > 2<<10 || strings.ContainsFunc(err.Error(), func(r rune) bool { return !unicode.IsPrint(r) })) {
		t.Fatalf("error = %q, want a short and printable message", err)
	}
}
