package project

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"strings"
)

// BuiltRepository is the repository of the images that a guest builds. Their tags are the hashes of their inputs.
const BuiltRepository = "built.invalid/image"

// IsBuilt reports whether an image's name refers to a build.
func IsBuilt(image string) bool { return strings.HasPrefix(image, BuiltRepository+":") }

// Build describes how to build one image.
type Build struct {
	// Image and Service are not part of the image's inputs. Service is the first service that uses the image.
	Image   string `json:"image,omitempty"`
	Service string `json:"service,omitempty"`

	// Bases lists the images that the Dockerfile pulls. It follows from the inputs.
	Bases []string `json:"bases,omitempty"`

	Dockerfile []byte `json:"dockerfile"`
	// Context is the key of the main context. Contexts has the keys of further ones by their names.
	Context  string            `json:"context"`
	Contexts map[string]string `json:"contexts,omitempty"`
	// Images has the contexts that are images, which can be those of earlier builds, by their names.
	Images map[string]string `json:"images,omitempty"`
	// Flags are further flags of `docker buildx build`.
	Flags []string `json:"flags,omitempty"`
	// Platforms is empty, or must contain the guest's.
	Platforms []string `json:"platforms,omitempty"`
	// Secrets has the values by their IDs. Only the IDs are inputs.
	Secrets map[string][]byte `json:"secrets,omitempty"`
}

// File is a directory, a link or a regular file in a context.
type File struct {
	// Path is relative, and has slashes.
	Path string      `json:"p"`
	Mode fs.FileMode `json:"m"`
	Size int64       `json:"s,omitempty"`
	// Content is the digest of a regular file, or the target of a link.
	Content string `json:"c,omitempty"`
}

// Context is a directory on the user's computer that a build reads.
type Context struct {
	// Key identifies the directory from one deploy to the next.
	Key string
	// Files lists each directory before its contents.
	Files []File
	// Open opens one of the regular files.
	Open func(path string) (io.ReadCloser, error)
}

// The files of a context are compared in buckets, so that an unchanged file costs no traffic.
const bucketCount = 256

// Bucket returns the bucket of a file.
func (f File) Bucket() int { return int(crc32.ChecksumIEEE([]byte(f.Path)) % bucketCount) }

// Buckets returns a digest of the files in each bucket, which does not depend on their order.
func Buckets(files iter.Seq[File]) []string {
	var sums [bucketCount][sha256.Size]byte
	for f := range files {
		sum, bucket := sha256.Sum256(fmt.Appendf(nil, "%q %d %d %q", f.Path, f.Mode, f.Size, f.Content)), &sums[f.Bucket()]
		subtle.XORBytes(bucket[:], bucket[:], sum[:])
	}
	digests := make([]string, bucketCount)
	for i := range sums {
		digests[i] = hex.EncodeToString(sums[i][:16])
	}
	return digests
}
