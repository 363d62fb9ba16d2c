package repository

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// maxAhead limits the part of the memory budget that one Reader uses.
	maxAhead = memoryBudget / 2
	// maxGap is the number of unwanted bytes between two chunks that are cheaper to download than another request.
	maxGap = 4 << 10
	// A run of minRun adjacent small chunks probably continues, so its request reads at least minRunBytes.
	minRun, minRunBytes = 32, 512 << 10
)

// A Reader downloads chunks before they are loaded. One goroutine may call Expect while another calls LoadBlob.
type Reader struct {
	*Repository
	// download runs a request in the background, until Close.
	download func(*span)
	stop     context.CancelFunc
	running  sync.WaitGroup

	queueMu sync.Mutex // guards the following fields
	// queue contains the expected chunks. The downloads of its first `started` portions have begun.
	queue   []*portion
	started int
	// paid is the total that the started portions have taken from the budget.
	paid int64
	// run is the last span that has read beyond its chunks.
	run *span
}

// A portion is a sequence of expected chunks with about the size of a pack.
type portion struct {
	chunks []expectedChunk
	spans  []*span
	paid   int64
}

type expectedChunk struct {
	location
	span *span
}

// A span is the download of a part of a pack. Its data and error are valid once done is closed.
type span struct {
	window
	end  int64
	err  error
	done chan struct{}
}

func (s *span) covers(l location) bool {
	return s != nil && s.pack == l.pack.id && s.offset <= int64(l.entry().offset) && l.entry().end() <= s.end
}

// NewReader returns a Reader whose downloads end with ctx. The caller must call Close.
func (r *Repository) NewReader(ctx context.Context) *Reader {
	reader := &Reader{Repository: r}
	ctx, reader.stop = context.WithCancel(ctx)
	slots := make(chan struct{}, storage.MaxConcurrentLoads)
	reader.download = func(s *span) {
		reader.running.Go(func() {
			defer close(s.done)
			slots <- struct{}{}
			defer func() { <-slots }()
			s.data, s.err = r.backend.Load(ctx, fileName(dataDir, s.pack), s.offset, s.end-s.offset)
		})
	}
	return reader
}

// Close ends the downloads, and returns their memory to the budget.
func (r *Reader) Close() {
	r.stop()
	r.running.Wait()
	budget.Release(r.paid)
	r.queue, r.started, r.paid = nil, 0, 0
}

// Expect announces chunks that the caller will load in this order, after those of earlier calls. It does not wait for them.
func (r *Reader) Expect(chunks []format.ID) {
	wanted := r.locate(chunks)
	r.queueMu.Lock()
	defer r.queueMu.Unlock()
	for len(wanted) > 0 {
		n := 0
		for size := int64(0); n < len(wanted) && size < packSize; n++ {
			size += int64(wanted[n].entry().length) + maxGap
		}
		r.queue, wanted = append(r.queue, r.newPortion(wanted[:n])), wanted[n:]
	}
	r.startDownloads()
}

// locate omits the chunks that have no usable copy.
func (r *Reader) locate(chunks []format.ID) (found []expectedChunk) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range chunks {
		if l, ok := r.index.usable(handle{id, format.DataBlob}); ok {
			found = append(found, expectedChunk{location: l})
		}
	}
	return found
}

// newPortion assigns a span to each chunk. Neighboring chunks share one.
func (r *Reader) newPortion(chunks []expectedChunk) *portion {
	p := &portion{chunks: slices.Clone(chunks)} // A shared array would keep the data of finished portions alive.
	var missing []*expectedChunk
	for i := range p.chunks {
		if c := &p.chunks[i]; r.run.covers(c.location) {
			c.span = r.run
		} else {
			missing = append(missing, c)
		}
	}
	slices.SortFunc(missing, func(a, b *expectedChunk) int { return cmp.Or(a.pack.id.Compare(b.pack.id), cmp.Compare(a.n, b.n)) })
	var last *span
	for _, c := range missing {
		if offset := int64(c.entry().offset); last == nil || last.pack != c.pack.id || offset > last.end+maxGap {
			last = &span{window: window{pack: c.pack.id, offset: offset}, done: make(chan struct{})}
			p.spans = append(p.spans, last)
		}
		c.span, last.end = last, max(last.end, c.entry().end())
	}
	if len(p.spans) == 1 && len(missing) >= minRun && last.end < last.offset+minRunBytes {
		last.end, r.run = last.offset+minRunBytes, last
	}
	return p
}

// startDownloads starts the first portion in any case, and the following ones as far as the budget allows.
func (r *Reader) startDownloads() {
	for ; r.started < len(r.queue); r.started++ {
		p := r.queue[r.started]
		if r.started > 0 {
			var cost int64
			for _, s := range p.spans {
				cost += s.end - s.offset + requestOverhead
			}
			if r.paid+cost > maxAhead || !budget.TryAcquire(cost) {
				return
			}
			p.paid, r.paid = cost, r.paid+cost
		}
		for _, s := range p.spans {
			r.download(s)
		}
	}
}

// take removes a blob from the queue. It returns false unless the blob is the next expected one.
func (r *Reader) take(h handle) (expectedChunk, bool) {
	r.queueMu.Lock()
	defer r.queueMu.Unlock()
	if len(r.queue) > 0 && len(r.queue[0].chunks) == 0 {
		budget.Release(r.queue[0].paid)
		r.paid -= r.queue[0].paid
		r.queue, r.started = slices.Delete(r.queue, 0, 1), r.started-1
		r.startDownloads()
	}
	if len(r.queue) == 0 || r.queue[0].chunks[0].entry().handle != h {
		return expectedChunk{}, false
	}
	next := r.queue[0].chunks[0]
	r.queue[0].chunks = r.queue[0].chunks[1:]
	return next, true
}

// LoadBlob is like Repository.LoadBlob, to which it leaves the blobs that are unexpected, have moved or are damaged.
func (r *Reader) LoadBlob(ctx context.Context, typ format.BlobType, id format.ID) ([]byte, error) {
	if c, ok := r.take(handle{id, typ}); ok {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-c.span.done:
		}
		if err := c.span.err; errors.Is(err, storage.ErrUnavailable) && !errors.Is(err, storage.ErrUnreadable) {
			return nil, err
		}
		if data, err := r.key.openBlob(c.entry(), c.span.ciphertext(c.location)); err == nil { //nolint:gosec // the nonce comes from the storage
			return data, nil
		}
	}
	return r.Repository.LoadBlob(ctx, typ, id)
}
