// Package format defines the blobs of a restic repository (format version 2): their IDs, and the trees that describe
// directories. It imports only the standard library, because the guest agent links it.
//
// See https://restic.readthedocs.io/en/stable/100_references.html#design.
package format

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
)

// Sizes in bytes.
const (
	// ChunkSize is the size of each chunk of a file, except for its last chunk and its zero chunks.
	// The size is fixed, because databases rewrite pages in place. Content-defined chunks would cost CPU time during
	// the pause, and save little.
	ChunkSize = 256 << 10
	// ZeroChunkSize is the size of the chunk of zeros that represents a hole. Restic uses the same chunk.
	ZeroChunkSize = 512 << 10
	// MaxTreeSize limits the encoded size of one directory.
	MaxTreeSize = 64 << 20
)

// ErrInvalid means that an ID or a tree is malformed.
var ErrInvalid = errors.New("invalid backup data")

// ZeroChunkID is the ID of ZeroChunkSize zero bytes.
var ZeroChunkID, _ = ParseID("07854d2fef297a06ba81685e660c332de36d5d18d546927d30daad6d7fda1541")

// ID is the SHA-256 hash of a blob's plaintext, or of a stored file.
type ID [sha256.Size]byte

// Hash returns the ID of data.
func Hash(data []byte) ID { return sha256.Sum256(data) }

// ParseID parses 64 hexadecimal digits.
func ParseID(s string) (ID, error) {
	var id ID
	err := id.UnmarshalText([]byte(s))
	return id, err
}

// String returns 64 hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Short returns the first 8 digits, which restic also shows.
func (id ID) Short() string { return hex.EncodeToString(id[:4]) }

// IsZero reports whether the ID is unset.
func (id ID) IsZero() bool { return id == ID{} }

// Compare orders IDs by their bytes.
func (id ID) Compare(other ID) int { return bytes.Compare(id[:], other[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	var parsed ID
	if len(text) == hex.EncodedLen(len(id)) {
		if _, err := hex.Decode(parsed[:], text); err == nil {
			*id = parsed
			return nil
		}
	}
	return fmt.Errorf("%w: the ID %.70q is not 64 hexadecimal digits", ErrInvalid, text)
}

// BlobType distinguishes chunks from trees. Blobs of different types can have the same ID.
type BlobType uint8

// The values are the type codes of uncompressed blobs in a pack's header.
const (
	DataBlob BlobType = iota
	TreeBlob
)

// String returns the type's name in an index.
func (t BlobType) String() string {
	if t == TreeBlob {
		return "tree"
	}
	return "data"
}
