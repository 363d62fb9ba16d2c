package repository

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// indexFileBlobs keeps an index file below restic's limit of 8 MiB.
	indexFileBlobs = 20000
	// compactionThreshold is the number of small index files at which a backup merges them.
	compactionThreshold = 16
)

type storedIndex struct {
	Packs []storedPack `json:"packs"`
}

type storedPack struct {
	ID    format.ID    `json:"id"`
	Blobs []storedBlob `json:"blobs"`
}

type storedBlob struct {
	ID           format.ID `json:"id"`
	Type         string    `json:"type"`
	Offset       uint32    `json:"offset"`
	Length       uint32    `json:"length"`
	Uncompressed uint32    `json:"uncompressed_length,omitempty"`
}

func encodeIndex(packs []*pack) storedIndex {
	stored := storedIndex{Packs: make([]storedPack, len(packs))}
	for i, p := range packs {
		blobs := make([]storedBlob, len(p.entries))
		for j, e := range p.entries {
			blobs[j] = storedBlob{ID: e.id, Type: e.typ.String(), Offset: e.offset, Length: e.length, Uncompressed: e.uncompressed}
		}
		stored.Packs[i] = storedPack{ID: p.id, Blobs: blobs}
	}
	return stored
}

func (s storedIndex) decode() ([]*pack, error) {
	var packs []*pack
	for _, stored := range s.Packs {
		p := &pack{id: stored.ID, entries: make([]entry, len(stored.Blobs))}
		for i, b := range stored.Blobs {
			e := entry{handle: handle{id: b.ID}, offset: b.Offset, length: b.Length, uncompressed: b.Uncompressed}
			if b.Type == format.TreeBlob.String() {
				e.typ = format.TreeBlob
			}
			if b.Type != e.typ.String() || !e.valid() {
				return nil, fmt.Errorf("%w: the index has an invalid entry for pack %s", ErrDamaged, p.id.Short())
			}
			p.entries[i] = e
		}
		slices.SortFunc(p.entries, func(a, b entry) int { return int(int64(a.offset) - int64(b.offset)) })
		if len(p.entries) > 0 {
			packs = append(packs, p)
		}
	}
	return packs, nil
}

// location is one stored copy of a blob.
type location struct {
	pack *pack
	n    int
}

func (l location) entry() entry { return l.pack.entries[l.n] }

// index is the content of all index files.
type index struct {
	files map[format.ID][]*pack
	// broken lists the files that cannot be decoded.
	broken []format.ID
	packs  map[format.ID]*pack
	// blobs contains the first copy of each blob, and duplicates contains the other copies.
	blobs      map[handle]location
	duplicates map[handle][]location
	// complete contains trees below which every blob has a usable copy.
	complete map[format.ID]*batch
}

// batch represents the blobs that a Writer has buffered. Other Writers can rely on a batch only after it is stored.
type batch struct{ stored bool }

func newIndex() *index {
	return &index{
		files: map[format.ID][]*pack{}, packs: map[format.ID]*pack{},
		blobs: map[handle]location{}, duplicates: map[handle][]location{}, complete: map[format.ID]*batch{},
	}
}

func (x *index) addFile(id format.ID, packs []*pack) {
	listed := make([]*pack, len(packs))
	for i, p := range packs {
		x.addPack(p)
		listed[i] = x.packs[p.id]
	}
	x.files[id] = listed
}

func (x *index) addPack(p *pack) {
	if x.packs[p.id] != nil {
		return
	}
	x.packs[p.id] = p
	for n, e := range p.entries {
		if _, ok := x.blobs[e.handle]; ok {
			x.duplicates[e.handle] = append(x.duplicates[e.handle], location{p, n})
		} else {
			x.blobs[e.handle] = location{p, n}
		}
	}
}

func (x *index) copies(h handle) []location {
	first, ok := x.blobs[h]
	if !ok {
		return nil
	}
	return append([]location{first}, x.duplicates[h]...)
}

// usable returns the first copy of a blob that a backup can rely on.
func (x *index) usable(h handle) (location, bool) {
	if l, ok := x.blobs[h]; !ok || !l.pack.unusable {
		return l, ok
	}
	for _, l := range x.duplicates[h] {
		if !l.pack.unusable {
			return l, true
		}
	}
	return location{}, false
}

func (x *index) setUnusable(p *pack, unusable bool) {
	if unusable && !p.unusable {
		clear(x.complete)
	}
	p.unusable = unusable
}

func sortedIDs[V any](m map[format.ID]V) []format.ID {
	return slices.SortedFunc(maps.Keys(m), format.ID.Compare)
}

// refreshIndex reads new index files, and forgets those that another process removed.
func (r *Repository) refreshIndex(ctx context.Context) error {
	return untilStable(func() error {
		files, err := r.list(ctx, indexDir)
		if err != nil {
			return err
		}
		decode := func(s storedIndex, _ format.ID) ([]*pack, error) { return s.decode() }
		loaded, broken, err := loadListed(ctx, r, indexDir, files, r.index.files, decode)
		if err != nil {
			return err
		}
		for id := range r.index.files {
			if _, ok := files[id]; !ok {
				r.index = newIndex()
				break
			}
		}
		r.index.broken = broken
		for _, id := range sortedIDs(loaded) {
			r.index.addFile(id, loaded[id])
		}
		return nil
	})
}

// survey refreshes the index, and compares it with the pack files. It lists the packs last, because they are written first.
func (r *Repository) survey(ctx context.Context) error {
	if err := r.refreshIndex(ctx); err != nil {
		return err
	}
	var marks, files map[format.ID]storage.File
	err := together(
		func() (err error) { marks, err = r.list(ctx, damagedDir); return err },
		func() (err error) { files, err = r.list(ctx, dataDir); return err },
	)
	if err != nil {
		return err
	}
	r.packSizes, r.marked = make(map[format.ID]int64, len(files)), map[format.ID]bool{}
	for id, f := range files {
		r.packSizes[id] = f.Size
	}
	for id := range marks {
		r.marked[id] = true
	}
	for id, p := range r.index.packs {
		r.index.setUnusable(p, r.marked[id] || r.packSizes[id] != p.size())
	}
	return nil
}

// saveIndex writes index files for packs.
func (w *Writer) saveIndex(ctx context.Context, packs []*pack) error {
	for len(packs) > 0 {
		n := 0
		for blobs := 0; n < len(packs) && blobs < indexFileBlobs; n++ {
			blobs += len(packs[n].entries)
		}
		if err := w.lock.verify(ctx); err != nil {
			return err
		}
		id, err := w.repo.saveJSON(ctx, indexDir, encodeIndex(packs[:n]))
		if err != nil {
			return err
		}
		w.repo.index.addFile(id, packs[:n])
		packs = packs[n:]
	}
	return nil
}

// packsOf returns each pack that the files list once, except for the omitted packs.
func (x *index) packsOf(files []format.ID, omitted map[format.ID]bool) []*pack {
	var packs []*pack
	seen := map[*pack]bool{}
	for _, id := range files {
		for _, p := range x.files[id] {
			if !seen[p] && !omitted[p.id] {
				packs, seen[p] = append(packs, p), true
			}
		}
	}
	return packs
}

// mergeIndex writes the content of index files to new files, without the omitted packs. It then removes the old files.
func (w *Writer) mergeIndex(ctx context.Context, files []format.ID, omitted map[format.ID]bool) error {
	if err := w.saveIndex(ctx, w.repo.index.packsOf(files, omitted)); err != nil {
		return err
	}
	if err := w.remove(ctx, indexDir, files); err != nil {
		return err
	}
	return w.repo.refreshIndex(ctx)
}

// compactIndex merges the small index files if there are many. A running restic does not expect an index file to disappear,
// so compactIndex does nothing beside another lock.
func (w *Writer) compactIndex(ctx context.Context) error {
	var small []format.ID
	for id, packs := range w.repo.index.files {
		blobs := 0
		for _, p := range packs {
			blobs += len(p.entries)
		}
		if blobs < indexFileBlobs/4 {
			small = append(small, id)
		}
	}
	if len(small) < compactionThreshold || !w.lock.alone {
		return nil
	}
	return w.mergeIndex(ctx, small, nil)
}

// removeBrokenIndex removes the index files that a backup cannot read, because restic restores nothing while one exists,
// and no pruning follows a final backup. Readers and pruning find the packs of those files by their headers.
func (w *Writer) removeBrokenIndex(ctx context.Context) error {
	if len(w.repo.index.broken) == 0 || w.lock.mode != backupLock || !w.lock.alone {
		return nil
	}
	// A second read distinguishes a damaged file from a damaged transfer.
	if err := w.repo.refreshIndex(ctx); err != nil {
		return err
	}
	return w.remove(ctx, indexDir, w.repo.index.broken)
}
