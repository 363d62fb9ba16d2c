package data

import (
	"context"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// reader finds the chunks of files, and keeps the cache up to date.
type reader struct {
	*hasher
	cache      *cache
	attributes attributeReader
	// stopped means that the guest's processes are stopped. The reader then saves the time for flushing.
	stopped bool
	// unwatched is set when the reader reads a file whose next change may not alter its timestamp.
	unwatched bool
}

// read hashes a file and records it in the cache. It updates st to describe the data that it read.
// If changed is not nil, it receives the chunks that differ from the file's earlier entry.
//
// The order of the steps makes the entry safe: read the version, wait for the clock, flush, and hash.
// A write before the hashing is part of the chunks, and any later write changes the version.
func (r *reader) read(ctx context.Context, d dir, name string, st *unix.Stat_t, changed func(*chunk) error) (*cachedFile, error) {
	f, err := d.openFile(name, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	fd := int(f.Fd())
	if err := unix.Fstat(fd, st); err != nil {
		return nil, d.fail("stat", name, err)
	}
	if typeOf(st) != format.File {
		return nil, d.fail("open", name, unix.ENOENT)
	}
	entry := &cachedFile{version: versionOf(st)}
	awaitTick(entry.version.changed)
	if magic := fileSystem(fd); st.Size > 0 && (r.stopped || inMemory(magic) || flush(fd, magic) != nil) {
		entry.version, r.unwatched = version{}, true
	}
	var old []format.ID
	if previous := r.cache.files[inodeOf(st)]; previous != nil {
		old = previous.chunks
	}
	var size int64
	entry.chunks, size, err = r.hash(ctx, f, st.Size, func(index int, c *chunk) error {
		if changed == nil {
			return nil
		}
		r.session.progress.Bytes += int64(len(c.data))
		if index < len(old) && old[index] == c.id {
			return nil
		}
		return changed(c)
	})
	if err != nil {
		return nil, err
	}
	if size != st.Size {
		entry.version, st.Size, r.unwatched = version{}, size, true
	}
	r.cache.putFile(st, entry)
	return entry, nil
}

// fileAttributes returns a file's extended attributes. Most files have none, and the cache remembers that.
func (r *reader) fileAttributes(d dir, name string, entry *cachedFile) ([]format.ExtendedAttribute, error) {
	if entry.plain {
		return nil, nil
	}
	attributes, err := r.attributes.read(d, name)
	entry.plain = err == nil && len(attributes) == 0
	return attributes, err
}
