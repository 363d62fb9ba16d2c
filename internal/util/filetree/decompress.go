package filetree

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// maxZstdWindow is what `zstd --long=31` uses. The decoder allocates only what a stream requires.
const maxZstdWindow = 1 << 31

// decompress recognizes gzip, Zstandard and bzip2 by their first bytes, and returns any other input as it is.
func decompress(input *bufio.Reader) (io.Reader, error) {
	start, err := input.Peek(10)
	if len(start) == 0 && errors.Is(err, io.EOF) {
		return nil, errors.New("it is empty")
	} else if len(start) == 0 {
		return nil, err
	}
	has := func(offset int, magic string) bool {
		return bytes.HasPrefix(start[min(offset, len(start)):], []byte(magic))
	}
	r := &padded{added: bytes.NewReader(make([]byte, minPadding))}
	r.compressed = bufio.NewReaderSize(io.MultiReader(input, r.added), bufferSize)
	switch {
	case has(0, "\x1f\x8b"):
		r.plain, err = gzip.NewReader(r.compressed)
	case has(0, "\x28\xb5\x2f\xfd"), has(1, "\x2a\x4d\x18"): // pzstd begins with a frame that a decoder skips.
		r.plain, err = zstd.NewReader(r.compressed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(false), zstd.WithDecoderMaxWindow(maxZstdWindow))
	case has(0, "BZh") && has(4, "1AY&SY"):
		r.plain = bzip2.NewReader(r.compressed)
	case has(0, "\xfd7zXZ\x00"):
		return nil, errors.New("it is compressed with xz, so first decompress it with xz --decompress")
	default:
		return input, nil
	}
	return r, err
}

// minPadding is longer than the header of any stream. A decoder takes fewer zeros for a header that is cut off.
const minPadding = 16

// padded reads a compressed archive that any number of zeros may follow. The tar of macOS and BSD adds them when it writes to a pipe.
type padded struct {
	// compressed ends with added, which has minPadding further zeros.
	plain, compressed io.Reader
	added             *bytes.Reader
}

// noFurtherStream lists what each decoder returns if it has verified a stream, and the following bytes begin no other.
var noFurtherStream = []error{gzip.ErrHeader, zstd.ErrMagicMismatch, bzip2.StructuralError("bad magic value in continuation file")}

func (r *padded) Read(p []byte) (int, error) {
	n, err := r.plain.Read(p)
	switch {
	case slices.ContainsFunc(noFurtherStream, func(end error) bool { return errors.Is(err, end) }):
		_, err = io.Copy(zerosOnly{}, r.compressed)
		return n, cmp.Or(err, io.EOF)
	case err != nil && r.added.Len() < minPadding: // The stream has ended too early.
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}
