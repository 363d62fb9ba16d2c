package repository

import (
	"context"
	"encoding/binary"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// A backup has 32 nested trees of 1 MiB. When Commit and Prune reach the deepest tree, they must hold none of its ancestors.
// The test is not parallel, because it measures the heap.
func TestWalksHoldOneTree(t *testing.T) {
	f := newFixture(t)
	r := f.open()
	w, err := r.Begin(t.Context(), 0)
	require.NoError(t, err)
	s := scheduled
	s.Tree, err = saveTree(t.Context(), w, format.Tree{})
	require.NoError(t, err)
	require.NoError(t, w.flush(t.Context()))
	deepest, _ := f.packOf(format.TreeBlob, s.Tree)
	for range 32 {
		s.Tree, err = saveTree(t.Context(), w, format.Tree{Nodes: []format.Node{
			{Name: "a", Type: format.Dir, Subtree: new(s.Tree)},
			{Name: "b", Type: format.Symlink, LinkTarget: strings.Repeat("x", 1<<20)},
		}})
		require.NoError(t, err)
	}
	require.NoError(t, w.Close(t.Context()))

	for _, walk := range []func() error{
		func() error { _, err := addSnapshot(t.Context(), r, s); return err },
		func() error { return r.Prune(t.Context(), oneDay) },
	} {
		before, during := liveHeap(), int64(0)
		f.before(teststorage.OpLoad, deepest, func() { during = liveHeap() })
		require.NoError(t, walk())
		require.Positive(t, during)
		require.Less(t, during-before, int64(12<<20))
	}
}

// fillPack saves a new blob as a pack of its own. The buffer is padded, so that the test needs no large blobs.
func fillPack(ctx context.Context, w *Writer, n int) (format.ID, error) {
	b := &w.buffers[format.DataBlob]
	b.data = slices.Grow(b.data, packSize+1000)[:packSize]
	return w.SaveBlob(ctx, format.DataBlob, binary.AppendUvarint(nil, uint64(n)))
}

// discardPacks is storage that does not keep packs.
type discardPacks struct{ *teststorage.Memory }

func (d discardPacks) Save(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, dataDir) {
		return ctx.Err()
	}
	return d.Memory.Save(ctx, name, data)
}

// A backup writes 31 packs, and is then canceled during a write. It must write few index files, which list all 31 packs.
func TestLargeBackupWritesFewIndexFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, err := Init(t.Context(), discardPacks{f.memory}, []string{password}, f.options())
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	w, err := r.Begin(ctx, 0)
	require.NoError(t, err)
	for n := range 31 {
		id, err := fillPack(ctx, w, n)
		require.NoError(t, err)
		require.True(t, w.Has(format.DataBlob, id))
	}
	require.NoError(t, w.awaitUploads(ctx, 0))
	require.LessOrEqual(t, len(f.names(indexDir)), 5)
	cancel()
	_, err = fillPack(ctx, w, 31)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, w.Close(ctx))
	reopened := f.open()
	require.NoError(t, reopened.refreshIndex(t.Context()))
	require.Len(t, reopened.index.packs, 31)
}

// The index is due for compaction. A final backup and a claim must not compact it, because a guest is down during both.
func TestMoveDoesNotCompactIndex(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := scheduled
	for i := range compactionThreshold + 2 {
		s.Kind = []Kind{Final, Claim}[i%2]
		_, err := backup(t.Context(), f.open(), files{"a": fmt.Sprint(i)}, s)
		require.NoError(t, err)
	}
	require.Len(t, f.names(indexDir), compactionThreshold+2)
	f.backup(files{"a": "text"})
	require.Len(t, f.names(indexDir), 1)
}

// Each of six packs is one quarter unused, and the disk has free space for only two packs. Pruning must rewrite all six.
func TestPruningNeedsLittleFreeSpace(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	all, kept := files{}, files{}
	for i := range byte(24) {
		name := fmt.Sprintf("%02d", i)
		if all[name] = noise(i, packSize/4); i%4 > 0 {
			kept[name] = all[name]
		}
	}
	f.backup(all)
	f.advance(2 * day)
	s := f.backup(kept)
	disk := f.size() + 2*packSize
	f.memory.SetFault(func(op teststorage.Op, _ string) error {
		var used int64
		for _, data := range f.memory.Files() {
			used += int64(len(data))
		}
		if op == teststorage.OpSave && used > disk {
			return errOutage
		}
		return nil
	})
	require.NoError(t, f.open().Prune(t.Context(), oneDay))
	require.Less(t, f.size(), int64(len(kept)*packSize/4+100000))
	require.Len(t, f.names(indexDir), 1)
	requireFiles(t, f.open(), s, kept)
}

// slowUplink is storage that takes two minutes of its clock for each pack.
type slowUplink struct {
	discardPacks
	clock *clocktesting.FakePassiveClock
}

func (s slowUplink) Save(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, dataDir) {
		s.clock.SetTime(s.clock.Now().Add(2 * time.Minute))
	}
	return s.discardPacks.Save(ctx, name, data)
}

// Six uploads that shared this link would all exceed the timeout of a request.
func TestSlowLinkUploadsOnePackAtATime(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, err := Init(t.Context(), slowUplink{discardPacks{f.memory}, f.clock}, []string{password}, f.options())
	require.NoError(t, err)
	w, err := r.Begin(t.Context(), 0)
	require.NoError(t, err)
	for n := range 31 {
		require.NoError(t, w.lock.verify(t.Context()))
		_, err := fillPack(t.Context(), w, n)
		require.NoError(t, err)
		require.Equal(t, n+1, w.indexed+len(w.unindexed.packs))
	}
	require.Len(t, f.names(indexDir), 5)
	require.NoError(t, w.Close(t.Context()))
}
