package repository

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// maxGap is the number of unwanted bytes between two chunks that are cheaper to download than another request.
	maxGap = 4 << 10
	// A run of minRun adjacent small chunks probably continues, so its request reads at least minRunBytes.
	minRun, minRunBytes = 32, 512 << 10
)

// Prefetch reads the chunks that the caller is about to load, and discards those of the previous call. Without it, LoadBlob
// reads ahead, which also downloads chunks that later backups have replaced. It ignores errors, because LoadBlob repeats a
// failed read.
func (r *Repository) Prefetch(ctx context.Context, chunks []format.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var wanted []location
	for _, id := range chunks {
		if l, ok := r.index.usable(handle{id, format.DataBlob}); ok {
			wanted = append(wanted, l)
		}
	}
	// Only the first window can have read ahead.
	var ahead window
	if len(r.reads.prefetched) > 0 {
		ahead = r.reads.prefetched[0]
	}
	wanted = slices.DeleteFunc(wanted, func(l location) bool { return ahead.ciphertext(l) != nil })
	spans := spansOf(wanted)
	if len(spans) == 1 && len(wanted) >= minRun {
		spans[0].end = max(spans[0].end, spans[0].start+minRunBytes)
	}
	windows := make([]window, len(spans)+1)
	windows[len(spans)] = ahead
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(storage.MaxConcurrentLoads)
	for i, s := range spans {
		group.Go(func() error {
			data, err := r.backend.Load(ctx, fileName(dataDir, s.pack), s.start, s.end-s.start)
			windows[i] = window{pack: s.pack, offset: s.start, data: data}
			return err
		})
	}
	_ = group.Wait()
	r.reads.prefetched = windows
}

// span is a part of a pack.
type span struct {
	pack       format.ID
	start, end int64
}

// spansOf returns the parts of packs that contain the first maxWindowBytes of the chunks.
func spansOf(chunks []location) []span {
	var single, merged []span
	var size int64
	for _, l := range chunks {
		if e := l.entry(); size < maxWindowBytes {
			single = append(single, span{l.pack.id, int64(e.offset), e.end()})
			size += int64(e.length) + maxGap
		}
	}
	slices.SortFunc(single, func(a, b span) int { return cmp.Or(a.pack.Compare(b.pack), cmp.Compare(a.start, b.start)) })
	for _, s := range single {
		if last := len(merged) - 1; last >= 0 && merged[last].pack == s.pack && s.start <= merged[last].end+maxGap {
			merged[last].end = s.end
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}
