package repository

import (
	"encoding/binary"
	"errors"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

const (
	// packSize is the size at which a pack is written. A Writer buffers one pack of chunks and one pack of trees.
	packSize = 4 << 20
	// maxPackBlobs keeps the index of a pack with tiny blobs small.
	maxPackBlobs = 10000
	// compressedFlag marks a compressed blob's type in a pack's header.
	compressedFlag = 2
	// lengthSize is the size of each length in a pack's header, and of the header's own length.
	lengthSize = 4
)

// handle identifies a blob.
type handle struct {
	id  format.ID
	typ format.BlobType
}

// entry locates a blob in its pack.
type entry struct {
	handle
	offset, length uint32
	// uncompressed is 0 if the blob is not compressed.
	uncompressed uint32
}

func (e entry) end() int64 { return int64(e.offset) + int64(e.length) }

func (e entry) plaintextSize() int {
	if e.uncompressed > 0 {
		return int(e.uncompressed)
	}
	return int(e.length) - sealOverhead
}

func (e entry) valid() bool {
	return e.length >= sealOverhead && e.length <= 2*format.MaxTreeSize && e.plaintextSize() <= format.MaxTreeSize
}

type pack struct {
	id      format.ID
	entries []entry
	// unusable means that the pack is missing, has the wrong size or is marked as damaged.
	unusable bool
}

// size returns the size that the pack's file must have.
func (p *pack) size() int64 {
	size := int64(sealOverhead + lengthSize)
	for _, e := range p.entries {
		size += int64(e.length) + 1 + lengthSize + int64(len(e.id))
		if e.uncompressed > 0 {
			size += lengthSize
		}
	}
	return size
}

// packBuffer collects the blobs of the next pack.
type packBuffer struct {
	data    []byte
	entries []entry
}

func (b *packBuffer) full() bool { return len(b.data) >= packSize || len(b.entries) >= maxPackBlobs }

// finish returns the pack and the content of its file. The buffer keeps its blobs.
func (b *packBuffer) finish(k *key) (*pack, []byte) {
	header := encodeHeader(b.entries)
	data := binary.LittleEndian.AppendUint32(k.seal(b.data, header), uint32(len(header)+sealOverhead))
	return &pack{id: format.Hash(data), entries: b.entries}, data
}

func encodeHeader(entries []entry) []byte {
	var header []byte
	for _, e := range entries {
		if e.uncompressed == 0 {
			header = binary.LittleEndian.AppendUint32(append(header, byte(e.typ)), e.length)
		} else {
			header = binary.LittleEndian.AppendUint32(append(header, byte(e.typ)|compressedFlag), e.length)
			header = binary.LittleEndian.AppendUint32(header, e.uncompressed)
		}
		header = append(header, e.id[:]...)
	}
	return header
}

var errHeader = errors.New("the pack's header is malformed")

func decodeHeader(header []byte) ([]entry, error) {
	var entries []entry
	var offset int64
	for len(header) > 0 {
		code, size := header[0], 1+lengthSize+len(format.ID{})
		compressed := code&compressedFlag != 0
		if compressed {
			size += lengthSize
		}
		if code > 3 || len(header) < size || offset >= 1<<32 {
			return nil, errHeader
		}
		e := entry{offset: uint32(offset), length: binary.LittleEndian.Uint32(header[1:])}
		e.typ, e.id = format.BlobType(code&^compressedFlag), format.ID(header[size-len(e.id):size])
		if compressed {
			e.uncompressed = binary.LittleEndian.Uint32(header[1+lengthSize:])
		}
		if !e.valid() || compressed && e.uncompressed == 0 {
			return nil, errHeader
		}
		entries, offset, header = append(entries, e), e.end(), header[size:]
	}
	return entries, nil
}

// openBlob decrypts and decompresses a blob, and verifies its hash.
func (k *key) openBlob(e entry, sealed []byte) ([]byte, error) {
	data, err := k.open(sealed)
	if err == nil && e.uncompressed > 0 {
		data, err = decoder().DecodeAll(data, make([]byte, 0, e.uncompressed))
	}
	if err == nil && (len(data) != e.plaintextSize() || format.Hash(data) != e.id) {
		return nil, errors.New("the blob does not match its hash")
	}
	return data, err
}
