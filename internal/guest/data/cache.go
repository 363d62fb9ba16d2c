package data

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// cache remembers the last backup or restore. It makes two claims:
//
//   - A file whose version is unchanged still has the recorded chunks. This claim must be true.
//     The method reader.read establishes it.
//   - The requester has stored the recorded chunks and trees. This claim is only a guess. The
//     requester checks it after every backup, and repeats the backup without the cache if it is false.
//
// The cache is valid for one boot, because a power loss can keep a write but lose its timestamp.
type cache struct {
	files map[inode]*cachedFile
	// trees maps each tree to the number of the last scan that found it.
	trees map[format.ID]int
	scan  int
	dirty bool
}

type inode struct{ device, number uint64 }

func inodeOf(st *unix.Stat_t) inode { return inode{st.Dev, st.Ino} }

// version changes whenever a file changes. The zero version matches no file.
type version struct{ size, modified, changed int64 }

func versionOf(st *unix.Stat_t) version { return version{st.Size, st.Mtim.Nano(), st.Ctim.Nano()} }

type cachedFile struct {
	version version
	// chunks has one ID for every format.ChunkSize bytes, even in a hole.
	chunks []format.ID
	// plain means that the file has no extended attributes.
	plain bool
	scan  int
}

func newCache() *cache { return &cache{files: map[inode]*cachedFile{}, trees: map[format.ID]int{}} }

// unchanged returns the entry of a file, or nil if the file may have changed.
func (c *cache) unchanged(st *unix.Stat_t) *cachedFile {
	if f := c.files[inodeOf(st)]; f != nil && f.version == versionOf(st) && f.version != (version{}) {
		f.scan = c.scan
		return f
	}
	return nil
}

func (c *cache) putFile(st *unix.Stat_t, f *cachedFile) {
	f.scan, c.files[inodeOf(st)], c.dirty = c.scan, f, true
}

// putTree records a tree, and reports whether the tree is new.
func (c *cache) putTree(id format.ID) bool {
	_, known := c.trees[id]
	c.trees[id], c.dirty = c.scan, c.dirty || !known
	return !known
}

// sweep forgets everything that the current scan did not find.
func (c *cache) sweep() {
	maps.DeleteFunc(c.files, func(_ inode, f *cachedFile) bool { return f.scan != c.scan })
	maps.DeleteFunc(c.trees, func(_ format.ID, scan int) bool { return scan != c.scan })
}

// The cache file has a header, a count of trees, their IDs, the files, and a checksum. A file has
// the numbers that fileFields counts, followed by its chunks.
const (
	cacheFile  = "cache"
	fileFields = 7
	idSize     = len(format.ID{})
)

// cacheHeader returns nil if the boot is unknown.
func cacheHeader() []byte {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil
	}
	return append([]byte("version 1, boot "), boot...)
}

// save ignores errors, because a guest with a full disk must still be backed up.
func (c *cache) save(state string) {
	if !c.dirty {
		return
	}
	data := binary.BigEndian.AppendUint64(cacheHeader(), uint64(len(c.trees)))
	for id := range c.trees {
		data = append(data, id[:]...)
	}
	for key, f := range c.files {
		var plain uint64
		if f.plain {
			plain = 1
		}
		v := f.version
		for _, n := range [fileFields]uint64{key.device, key.number, uint64(v.size), uint64(v.modified), uint64(v.changed), plain, uint64(len(f.chunks))} {
			data = binary.BigEndian.AppendUint64(data, n)
		}
		for _, id := range f.chunks {
			data = append(data, id[:]...)
		}
	}
	sum := sha256.Sum256(data)
	_ = atomicfile.WriteUnsynced(filepath.Join(state, cacheFile), append(data, sum[:]...), 0o600)
}

// loadCache returns an empty cache if the file is missing, is damaged or is from another boot.
func loadCache(state string) *cache {
	c, header := newCache(), cacheHeader()
	data, _ := os.ReadFile(filepath.Join(state, cacheFile))
	end := len(data) - sha256.Size
	if header == nil || end < len(header) || !bytes.HasPrefix(data, header) || sha256.Sum256(data[:end]) != [sha256.Size]byte(data[end:]) {
		return c
	}
	d := &cacheDecoder{rest: data[len(header):end]}
	for _, id := range d.ids() {
		c.trees[id] = 0
	}
	for len(d.rest) > 0 {
		key := inode{d.number(), d.number()}
		c.files[key] = &cachedFile{version: version{int64(d.number()), int64(d.number()), int64(d.number())}, plain: d.number() == 1, chunks: d.ids()}
	}
	if d.short {
		return newCache()
	}
	return c
}

type cacheDecoder struct {
	rest  []byte
	short bool
}

func (d *cacheDecoder) number() uint64 {
	if len(d.rest) < 8 {
		d.rest, d.short = nil, true
		return 0
	}
	n := binary.BigEndian.Uint64(d.rest)
	d.rest = d.rest[8:]
	return n
}

func (d *cacheDecoder) ids() []format.ID {
	count := d.number()
	if count > uint64(len(d.rest)/idSize) {
		d.rest, d.short = nil, true
		return nil
	}
	ids := make([]format.ID, count)
	for i := range ids {
		ids[i], d.rest = format.ID(d.rest), d.rest[idSize:]
	}
	return ids
}
