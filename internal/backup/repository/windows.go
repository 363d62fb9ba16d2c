package repository

import (
	"context"
	"slices"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// These constants limit the parts of packs that an operation keeps. Each incremental backup adds small packs to a later read.
const maxWindows, maxWindowBytes = 512, 4 * packSize

// A window is a downloaded part of a pack.
type window struct {
	pack   format.ID
	offset int64
	data   []byte
}

// ciphertext returns nil unless the window contains the whole blob.
func (w window) ciphertext(l location) []byte {
	start, end := int64(l.entry().offset)-w.offset, l.entry().end()-w.offset
	if w.pack != l.pack.id || start < 0 || end > int64(len(w.data)) {
		return nil
	}
	return w.data[start:end]
}

// keep makes a window the most recent one, and discards the oldest ones.
func (c *readCache) keep(w window) {
	c.windows = slices.Insert(c.windows, 0, w)
	kept := 0
	for size := 0; kept < min(len(c.windows), maxWindows) && size < maxWindowBytes; kept++ {
		size += len(c.windows[kept].data)
	}
	c.windows = slices.Delete(c.windows, kept, len(c.windows))
}

// ExpectTrees announces trees that the caller will load before those of earlier calls. It makes no request, but the next
// download of a tree also fetches their packs.
func (r *Repository) ExpectTrees(trees []format.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expectTrees(trees)
}

// ExpectTrees is like Repository.ExpectTrees.
func (w *Writer) ExpectTrees(trees []format.ID) { w.repo.ExpectTrees(trees) }

func (r *Repository) expectTrees(trees []format.ID) {
	for _, id := range slices.Backward(trees) {
		if l, ok := r.index.usable(handle{id, format.TreeBlob}); ok {
			r.reads.expect(l.pack)
		}
	}
}

func (c *readCache) expect(p *pack) {
	if c.isExpected == nil {
		c.isExpected = map[*pack]bool{}
	}
	if !c.isExpected[p] && p.fitsWindow() {
		c.expected, c.isExpected[p] = append(c.expected, p), true
	}
}

// end returns the offset at which the pack's blobs end.
func (p *pack) end() int64 { return p.entries[len(p.entries)-1].end() }

// fitsWindow is false for the larger packs that restic writes.
func (p *pack) fitsWindow() bool { return p.end() <= packSize+packSize/4 }

// readRange returns a blob's ciphertext. To save round trips, it reads a whole pack if the pack has trees or is expected,
// and reads ahead if the blob follows a window.
func (r *Repository) readRange(ctx context.Context, l location) ([]byte, error) {
	c, e := &r.reads, l.entry()
	start, end := int64(e.offset), e.end()
	for i, w := range c.windows {
		if sealed := w.ciphertext(l); sealed != nil {
			copy(c.windows[1:], c.windows[:i])
			c.windows[0] = w
			return sealed, nil
		}
		if w.pack == l.pack.id && w.offset <= start && start <= w.offset+int64(len(w.data)) {
			end = max(e.end(), min(l.pack.end(), start+packSize))
		}
	}
	found := window{pack: l.pack.id}
	var err error
	if c.isExpected[l.pack] || e.typ == format.TreeBlob && l.pack.fitsWindow() {
		found.data, err = r.loadWithExpected(ctx, l.pack)
	} else {
		found.offset = start
		found.data, err = r.backend.Load(ctx, fileName(dataDir, l.pack.id), start, end-start)
	}
	if err != nil {
		return nil, err
	}
	c.keep(found)
	return found.ciphertext(l), nil
}

// loadWithExpected returns a pack, and meanwhile loads expected packs into windows. It ignores their errors, because
// a later read repeats the request.
func (r *Repository) loadWithExpected(ctx context.Context, wanted *pack) ([]byte, error) {
	c, packs := &r.reads, []*pack{wanted}
	for size := wanted.end(); len(c.expected) > 0 && len(packs) < storage.MaxConcurrentLoads && size < maxWindowBytes/2; {
		p := c.expected[len(c.expected)-1]
		c.expected = c.expected[:len(c.expected)-1]
		delete(c.isExpected, p)
		if p != wanted && !slices.ContainsFunc(c.windows, func(w window) bool { return w.pack == p.id }) {
			packs, size = append(packs, p), size+p.end()
		}
	}
	contents := make([][]byte, len(packs))
	err := forEach(ctx, packs, (*pack).size, func(ctx context.Context, i int) (err error) {
		if contents[i], err = r.loadFile(ctx, dataDir, packs[i].id, max(packs[i].end(), packs[i].size())); packs[i] == wanted {
			return err
		}
		return nil
	})
	for i, p := range packs {
		if p != wanted && contents[i] != nil {
			c.keep(window{pack: p.id, data: contents[i]})
		}
	}
	return contents[0], err
}
