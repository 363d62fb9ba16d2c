package repository

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

// meteredBucket counts the reads of packs and index files.
type meteredBucket struct {
	teststorage.Bucket
	bytes, requests atomic.Int64
}

func (b *meteredBucket) Load(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	data, err := b.Bucket.Load(ctx, name, offset, length)
	if strings.HasPrefix(name, dataDir) || strings.HasPrefix(name, indexDir) {
		b.bytes.Add(int64(len(data)))
		b.requests.Add(1)
	}
	return data, err
}

func (f *fixture) openMetered(cache *Cache) (*Repository, *meteredBucket) {
	f.t.Helper()
	bucket := &meteredBucket{Bucket: teststorage.Bucket{Memory: f.memory}}
	r, err := Open(f.t.Context(), bucket, []string{password}, Options{Clock: f.clock, Cache: cache})
	require.NoError(f.t, err)
	return r, bucket
}

// An unchanged backup must download no pack or index file again, but must notice one changed bit in a cached file.
func TestCacheSavesDownloadsAndHidesNoDamage(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{dataDir, indexDir, snapshotsDir} {
		f, cache := newFixture(t), &Cache{}
		s := f.backup(files{"a": "text"})
		cached := map[string]string{indexDir: f.names(indexDir)[0], snapshotsDir: f.names(snapshotsDir)[0]}
		cached[dataDir], _ = f.packOf(format.TreeBlob, s.Tree)
		for _, want := range []int64{2, 0} {
			r, bucket := f.openMetered(cache)
			_, err := addSnapshot(t.Context(), r, s)
			require.NoError(t, err)
			require.Equal(t, want, bucket.requests.Load())
			require.False(t, r.NeedsCheck())
		}
		f.corrupt(cached[dir], 0)
		r, _ := f.openMetered(cache)
		if _, err := addSnapshot(t.Context(), r, s); dir != indexDir {
			require.ErrorIs(t, err, ErrDamaged, dir)
		}
		require.True(t, r.NeedsCheck(), dir)
	}
}

func TestCacheIsBounded(t *testing.T) {
	t.Parallel()
	var cache Cache
	for i := range 6 {
		cache.add(storage.File{Size: int64(i)}, make([]byte, maxCacheSize/4))
	}
	require.Len(t, cache.files, 3)
}

// fetch loads files of one chunk each in batches, as a restore does.
func fetch(t *testing.T, r *Repository, content files) error {
	t.Helper()
	require.NoError(t, r.refreshIndex(t.Context()))
	var chunks []format.ID
	for _, name := range slices.Sorted(maps.Keys(content)) {
		chunks = append(chunks, format.Hash([]byte(content[name])))
	}
	reader := r.NewReader(t.Context())
	defer reader.Close()
	for batch := range slices.Chunk(chunks, 64) {
		reader.Expect(batch)
		for _, id := range batch {
			if _, err := reader.LoadBlob(t.Context(), format.DataBlob, id); err != nil {
				return err
			}
		}
	}
	return nil
}

func TestReaderSkipsReplacedChunks(t *testing.T) {
	t.Parallel()
	const count, size = 100, 10000
	f, content := newFixture(t), files{}
	for round := range 9 {
		for i := 0; i < count; i += round + 1 {
			content[fmt.Sprint(i)] = fmt.Sprint(round) + noise(byte(i), size)
		}
		f.backup(content)
	}
	r, bucket := f.openMetered(nil)
	require.NoError(t, fetch(t, r, content))
	require.Less(t, bucket.bytes.Load(), int64(1.05*count*size))

	f.corrupt(f.packOf(format.DataBlob, format.Hash([]byte(content["1"]))))
	require.ErrorIs(t, fetch(t, f.open(), content), ErrDamaged)
}

func TestReaderReadsAheadInRunsOfSmallFiles(t *testing.T) {
	t.Parallel()
	f, content := newFixture(t), files{}
	for i := range 1000 {
		content[fmt.Sprint(i)] = fmt.Sprint(i)
	}
	f.backup(content)
	r, bucket := f.openMetered(nil)
	require.NoError(t, fetch(t, r, content))
	require.EqualValues(t, 2, bucket.requests.Load(), "the reads of the index and of the pack")
}
