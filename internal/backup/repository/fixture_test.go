package repository

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

const password = "correct horse"

var (
	start     = time.Date(2025, 3, 1, 12, 0, 0, 0, time.UTC)
	errOutage = errors.New("injected outage")
	oneDay    = Policy{KeepDays: 1}
	scheduled = Snapshot{Generation: 1, AuthorizedKey: "ssh-ed25519 first", Kind: Scheduled, Paths: []string{"/data"}}
)

// files maps the names in the directory /data to their contents.
type files map[string]string

// noise returns incompressible content.
func noise(seed byte, size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	return string(data)
}

// fixture is a repository in memory.
type fixture struct {
	t      *testing.T
	memory *teststorage.Memory
	clock  *clocktesting.FakePassiveClock
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	return &fixture{t: t, memory: teststorage.NewMemory(), clock: clocktesting.NewFakePassiveClock(start)}
}

// with returns a fixture that has the same time and other storage.
func (f *fixture) with(t *testing.T, memory *teststorage.Memory) *fixture {
	return &fixture{t: t, memory: memory, clock: clocktesting.NewFakePassiveClock(f.clock.Now())}
}

func (f *fixture) options() Options { return Options{Clock: f.clock, KeyCost: CheapKeyCost} }

func (f *fixture) advance(d time.Duration) { f.clock.SetTime(f.clock.Now().Add(d)) }

// open returns the repository as a new process sees it.
func (f *fixture) open() *Repository {
	f.t.Helper()
	r, err := Init(f.t.Context(), f.memory, []string{password}, f.options())
	require.NoError(f.t, err)
	return r
}

func (f *fixture) backup(content files) Snapshot {
	f.t.Helper()
	s, err := backup(f.t.Context(), f.open(), content, scheduled)
	require.NoError(f.t, err)
	return s
}

func (f *fixture) snapshots() Snapshots {
	f.t.Helper()
	list, err := f.open().Snapshots(f.t.Context())
	require.NoError(f.t, err)
	return list
}

func (f *fixture) size() int64 {
	f.t.Helper()
	size, err := f.open().Size(f.t.Context())
	require.NoError(f.t, err)
	return size
}

// names returns the sorted names of the files in a directory of the repository.
func (f *fixture) names(dir string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.memory.Files())), func(name string) bool { return !strings.HasPrefix(name, dir+"/") })
}

// packOf returns the name of the pack that contains a blob, and the blob's offset.
func (f *fixture) packOf(typ format.BlobType, id format.ID) (name string, offset int) {
	f.t.Helper()
	r := f.open()
	require.NoError(f.t, r.refreshIndex(f.t.Context()))
	l, ok := r.index.blobs[handle{id, typ}]
	require.True(f.t, ok, "the index lacks the blob")
	return fileName(dataDir, l.pack.id), int(l.entry().offset)
}

// corrupt changes one byte of the ciphertext that starts at offset.
func (f *fixture) corrupt(name string, offset int) {
	f.t.Helper()
	data := slices.Clone(f.memory.Files()[name])
	data[offset+17] ^= 1
	require.NoError(f.t, f.memory.Save(f.t.Context(), name, data))
}

func (f *fixture) restic() testrestic.Repository {
	return testrestic.Export(f.t, f.memory.Files(), password)
}

// before runs action once, before the first operation that matches.
func (f *fixture) before(op teststorage.Op, dir string, action func()) {
	action = sync.OnceFunc(action)
	f.memory.SetFault(func(o teststorage.Op, name string) error {
		if o == op && strings.HasPrefix(name, dir) {
			f.memory.SetFault(nil)
			action()
		}
		return nil
	})
}

// setFault sets a fault that concurrent operations run one at a time.
func (f *fixture) setFault(fault func(teststorage.Op, string) error) {
	var mu sync.Mutex
	f.memory.SetFault(func(op teststorage.Op, name string) error {
		mu.Lock()
		defer mu.Unlock()
		return fault(op, name)
	})
}

// saveFiles saves content as the directory /data, and returns the root tree.
func saveFiles(ctx context.Context, w *Writer, content files) (format.ID, error) {
	node := func(name string, typ format.NodeType, mode fs.FileMode) format.Node {
		return format.Node{Name: name, Type: typ, Mode: mode, ModTime: start, AccessTime: start, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
	}
	var dir format.Tree
	for _, name := range slices.Sorted(maps.Keys(content)) {
		n := node(name, format.File, 0o600)
		n.Size = uint64(len(content[name]))
		for chunk := range slices.Chunk([]byte(content[name]), format.ChunkSize) {
			id, err := w.SaveBlob(ctx, format.DataBlob, chunk)
			if err != nil {
				return id, err
			}
			n.Content = append(n.Content, id)
		}
		dir.Nodes = append(dir.Nodes, n)
	}
	id, err := saveTree(ctx, w, dir)
	if err != nil {
		return id, err
	}
	root := node("data", format.Dir, fs.ModeDir|0o700)
	root.Subtree = &id
	return saveTree(ctx, w, format.Tree{Nodes: []format.Node{root}})
}

func saveTree(ctx context.Context, w *Writer, tree format.Tree) (format.ID, error) {
	data, err := tree.Encode()
	if err != nil {
		return format.ID{}, err
	}
	return w.SaveBlob(ctx, format.TreeBlob, data)
}

func backup(ctx context.Context, r *Repository, content files, s Snapshot) (Snapshot, error) {
	w, err := r.Begin(ctx, 0)
	if err != nil {
		return Snapshot{}, err
	}
	defer func() { _ = w.Close(ctx) }()
	if s.Tree, err = saveFiles(ctx, w, content); err != nil {
		return Snapshot{}, err
	}
	return w.Commit(ctx, s)
}

// addSnapshot commits a tree that the repository already contains.
func addSnapshot(ctx context.Context, r *Repository, s Snapshot) (Snapshot, error) {
	w, err := r.Begin(ctx, 0)
	if err != nil {
		return Snapshot{}, err
	}
	defer func() { _ = w.Close(ctx) }()
	return w.Commit(ctx, s)
}

// isComplete reports whether w has a tree and every blob below it.
func isComplete(ctx context.Context, w *Writer, tree format.ID) (bool, error) {
	err := w.completeTree(ctx, tree, 0, func(context.Context, format.BlobType, format.ID) ([]byte, error) { return nil, ErrDamaged })
	if errors.Is(err, ErrDamaged) {
		return false, nil
	}
	return err == nil, err
}

// readFiles returns the files of a tree and its descendants, by their base names.
func readFiles(ctx context.Context, r *Repository, id format.ID) (files, error) {
	data, err := r.LoadBlob(ctx, format.TreeBlob, id)
	if err != nil {
		return nil, err
	}
	tree, err := format.DecodeTree(data)
	if err != nil {
		return nil, err
	}
	content := files{}
	for _, n := range tree.Nodes {
		if n.Subtree != nil {
			below, err := readFiles(ctx, r, *n.Subtree)
			if err != nil {
				return nil, err
			}
			maps.Copy(content, below)
			continue
		}
		var data []byte
		for _, chunk := range n.Content {
			blob, err := r.LoadBlob(ctx, format.DataBlob, chunk)
			if err != nil {
				return nil, err
			}
			data = append(data, blob...)
		}
		content[n.Name] = string(data)
	}
	return content, nil
}

func requireFiles(t *testing.T, r *Repository, s Snapshot, want files) {
	t.Helper()
	got, err := readFiles(t.Context(), r, s.Tree)
	require.NoError(t, err)
	require.Equal(t, want.hashes(), got.hashes())
}

// hashes keeps the message of a failed comparison short.
func (c files) hashes() map[string]string {
	out := map[string]string{}
	for name, data := range c {
		out[name] = format.Hash([]byte(data)).String()
	}
	return out
}

func requireResticRestores(t *testing.T, restic testrestic.Repository, s Snapshot, want files) {
	t.Helper()
	t.Run("restic restore", func(t *testing.T) {
		dir := filepath.Join(restic.Restore(t, s.ID.String()), "data")
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		got := files{}
		for _, e := range entries {
			data, err := os.ReadFile(filepath.Join(dir, e.Name()))
			require.NoError(t, err)
			got[e.Name()] = string(data)
		}
		require.Equal(t, want.hashes(), got.hashes())
	})
}

// history writes two backups that oneDay expires, and returns the backup that it keeps. Pruning must then remove one pack of
// chunks and rewrite another.
func (f *fixture) history() (Snapshot, files) {
	kept := files{"shared": noise(1, 3000), "new": noise(2, 3000)}
	f.backup(files{"shared": kept["shared"], "old": noise(3, 30000)})
	f.advance(2 * day)
	f.backup(files{"gone": noise(4, 30000)})
	f.advance(2 * day)
	return f.backup(kept), kept
}
