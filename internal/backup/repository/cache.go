package repository

import (
	"bytes"
	"context"
	"sync"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// maxCacheSize limits the bytes of a Cache. Each file counts with cacheOverhead, which covers its key.
	maxCacheSize  = 32 << 20
	cacheOverhead = 512
)

// A Cache keeps the encrypted keys, snapshots, index files and packs of trees that were downloaded from S3. It serves a file only
// while the storage lists that file with the same size, time and ETag. It is safe for concurrent use by any repositories, and
// its zero value is empty.
type Cache struct {
	mu    sync.Mutex
	files map[storage.File][]byte
	size  int
}

func (c *Cache) get(f storage.File) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.files[f]
}

// add evicts arbitrary files. Repositories take turns, so the least recently used file is the next one to be needed.
func (c *Cache) add(f storage.File, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files == nil {
		c.files = map[storage.File][]byte{}
	}
	if c.files[f] == nil {
		c.files[f] = bytes.Clone(data)
		c.size += len(data) + cacheOverhead
	}
	for old, content := range c.files {
		if c.size <= maxCacheSize {
			break
		}
		delete(c.files, old)
		c.size -= len(content) + cacheOverhead
	}
}

// loadFile reads a whole file of at most limit bytes. Only content that matches its hash enters the cache.
func (r *Repository) loadFile(ctx context.Context, dir string, id format.ID, limit int64) ([]byte, error) {
	listed, _ := r.listed.Load(dir)
	files, _ := listed.(map[format.ID]storage.File)
	f := files[id]
	if f.ETag == "" {
		return r.backend.Load(ctx, fileName(dir, id), 0, limit)
	}
	if data := r.cache.get(f); data != nil {
		return data, nil
	}
	data, err := r.backend.Load(ctx, fileName(dir, id), 0, limit)
	if err == nil && format.Hash(data) == id {
		r.cache.add(f, data)
	}
	return data, err
}
