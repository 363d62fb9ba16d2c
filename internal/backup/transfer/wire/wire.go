// Package wire defines the protocol between the requester and the command infra-guest data.
//
// Each side first writes a greeting that contains its version. The rest of each direction is one
// Zstandard stream of frames. A frame has a kind (one byte), a length (four bytes, big-endian) and a
// payload.
//
// The requester sends a Request, and the guest ends the operation with a Result or an Error. A
// stream can carry several operations, one after another. During an operation, the guest sends
// Progress, and these frames:
//
//	backup:   Offer, which the requester answers with Lacking; then a Blob for each blob that it lacks
//	restore:  Want, which the requester answers with a Blob for each reference
//
// The requester answers in order. The guest does not wait for one answer before it asks again.
package wire

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// Version identifies the protocol. An optional JSON field does not require a new version.
const Version = 1

const (
	greeting = "infra-guest data protocol "
	// maxNoise limits the output that a shell's startup file can write before the greeting.
	maxNoise = 64 << 10
	// window is the size of the compression window. It limits the memory of the decoder.
	window = 1 << 20
	// maxMessage limits every payload except for a blob.
	maxMessage = 256 << 10
)

var (
	// ErrVersion means that the peer uses another version of the protocol.
	ErrVersion = errors.New("unsupported version")
	// ErrMalformed means that the peer sent data that the protocol does not allow.
	ErrMalformed = errors.New("malformed stream")
)

// Kind is the type of a frame.
type Kind byte

// These are the kinds of frames. The payloads of the first four are the JSON types of the same name.
const (
	KindRequest Kind = iota + 1
	KindResult
	KindFailure
	KindProgress
	// KindOffer lists references to blobs that the guest can send.
	KindOffer
	// KindLacking has one byte for each offered blob. The byte is 1 if the requester lacks the blob.
	KindLacking
	// KindWant lists references to blobs that the guest needs.
	KindWant
	// KindChunk contains a blob with a part of a file.
	KindChunk
	// KindTree contains a blob with a directory.
	KindTree
)

// BlobKind returns the kind of frame that carries a blob of the given type.
func BlobKind(t format.BlobType) Kind {
	if t == format.TreeBlob {
		return KindTree
	}
	return KindChunk
}

func (k Kind) limit() int {
	switch k {
	case KindTree:
		return format.MaxTreeSize
	case KindChunk:
		return format.ZeroChunkSize
	default:
		return maxMessage
	}
}

// Frame is one message.
type Frame struct {
	Kind    Kind
	Payload []byte
}

// Decode parses a JSON payload.
func (f Frame) Decode(v any) error {
	if json.Unmarshal(f.Payload, v) != nil {
		return fmt.Errorf("%w: a frame of kind %d has invalid JSON", ErrMalformed, f.Kind)
	}
	return nil
}

// Writer writes frames. It is not safe for concurrent use.
type Writer struct {
	buffer  *bufio.Writer
	encoder *zstd.Encoder
}

// NewWriter returns a Writer. The first Flush sends the greeting.
func NewWriter(w io.Writer) *Writer {
	buffer := bufio.NewWriterSize(w, 32<<10)
	fmt.Fprintf(buffer, "%s%d\n", greeting, Version)
	// NewWriter fails only for invalid options. WithLowerEncoderMem would copy the whole window for each block.
	encoder, _ := zstd.NewWriter(buffer, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	return &Writer{buffer: buffer, encoder: encoder}
}

// Write buffers a frame.
func (w *Writer) Write(kind Kind, payload []byte) error {
	if _, err := w.encoder.Write(binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(len(payload)))); err != nil {
		return err
	}
	_, err := w.encoder.Write(payload)
	return err
}

// Send writes a frame with a JSON payload, and flushes.
func (w *Writer) Send(kind Kind, message any) error {
	payload, err := json.Marshal(message)
	if err != nil {
		return err
	}
	if err := w.Write(kind, payload); err != nil {
		return err
	}
	return w.Flush()
}

// Flush sends the buffered frames.
func (w *Writer) Flush() error {
	if err := w.encoder.Flush(); err != nil {
		return err
	}
	return w.buffer.Flush()
}

// Reader reads frames from an untrusted peer. It starts no goroutines.
type Reader struct {
	source  source
	decoder *zstd.Decoder
}

// source remembers the stream's error, so that a lost connection differs from invalid compression.
type source struct {
	from io.Reader
	err  error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	s.err = err
	return n, err
}

// NewReader returns a Reader. The first Read checks the greeting.
func NewReader(r io.Reader) *Reader { return &Reader{source: source{from: r}} }

// Read returns the next frame. The error is ErrVersion, ErrMalformed or the stream's own error.
func (r *Reader) Read() (Frame, error) {
	if r.decoder == nil {
		if err := r.greet(); err != nil {
			return Frame{}, err
		}
	}
	var header [5]byte
	if err := r.fill(header[:]); err != nil {
		return Frame{}, err
	}
	f, size := Frame{Kind: Kind(header[0])}, int64(binary.BigEndian.Uint32(header[1:]))
	if size > int64(f.Kind.limit()) {
		return Frame{}, fmt.Errorf("%w: a frame of kind %d has %d bytes", ErrMalformed, f.Kind, size)
	}
	// The buffer grows as the data arrives, so a header alone cannot allocate much memory.
	for have := 0; have < int(size); have = len(f.Payload) {
		more := min(int(size)-have, max(have, format.ZeroChunkSize))
		f.Payload = slices.Grow(f.Payload, more)[:have+more]
		if err := r.fill(f.Payload[have:]); err != nil {
			return Frame{}, err
		}
	}
	return f, nil
}

func (r *Reader) fill(p []byte) error {
	_, err := io.ReadFull(r.decoder, p)
	switch {
	case err == nil:
		return nil
	case r.source.err != nil:
		return r.source.err
	}
	return fmt.Errorf("%w: %w", ErrMalformed, err)
}

func (r *Reader) greet() error {
	buffer := bufio.NewReaderSize(&r.source, maxNoise)
	for noise := 0; noise < maxNoise; {
		line, err := buffer.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			break
		}
		if err != nil {
			return err
		}
		noise += len(line)
		_, version, found := strings.Cut(string(line[:len(line)-1]), greeting)
		if !found {
			continue
		}
		if version != strconv.Itoa(Version) {
			return fmt.Errorf("%w: got %.10q, want %d", ErrVersion, version, Version)
		}
		r.decoder, err = zstd.NewReader(buffer, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window), zstd.WithDecoderMaxMemory(window))
		return err
	}
	return fmt.Errorf("%w: the greeting is missing", ErrMalformed)
}
