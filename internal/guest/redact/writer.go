// Package redact removes secrets from output streams.
package redact

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// shortest is the minimum length of a masked string. A shorter line of a secret is not masked,
// because short strings often occur in output by chance.
const shortest = 6

var mask = []byte("***")

// Writer masks every line of a secret in the data that passes through it. It is safe for concurrent
// use.
type Writer struct {
	mu    sync.Mutex
	to    io.Writer
	lines [][]byte
	held  []byte // trailing bytes that are held back because they may be the start of a secret
}

// NewWriter returns a Writer that masks the secrets and writes the result to w.
func NewWriter(w io.Writer, secrets map[string][]byte) *Writer {
	r := &Writer{to: w}
	r.Add(secrets)
	return r
}

// Add masks further secrets.
func (w *Writer) Add(secrets map[string][]byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, secret := range secrets {
		for line := range bytes.Lines(secret) {
			if line = bytes.TrimSpace(line); len(line) >= shortest {
				w.lines = append(w.lines, line)
			}
		}
	}
	slices.SortFunc(w.lines, bytes.Compare)
	w.lines = slices.CompactFunc(w.lines, bytes.Equal)
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	if err := w.write(p, false); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (w *Writer) write(p []byte, last bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := slices.Concat(w.held, p)
	var out []byte
	for {
		safe := len(text)
		if !last {
			safe -= w.partialMatch(text)
		}
		// The end of the text is held back if it could be the beginning of a secret. Do not yet
		// mask a match that starts in that part. The next write may show that the match belongs to
		// a longer secret.
		at, length := w.next(text)
		if at >= safe {
			out, w.held = append(out, text[:safe]...), bytes.Clone(text[safe:])
			break
		}
		out = append(append(out, text[:at]...), mask...)
		text = text[at+length:]
	}
	if len(out) == 0 {
		return nil
	}
	_, err := w.to.Write(out)
	return err
}

// next returns the position and length of the first secret in text. If several secrets start there,
// it picks the longest.
func (w *Writer) next(text []byte) (at, length int) {
	at = len(text)
	for _, line := range w.lines {
		if i := bytes.Index(text, line); i >= 0 && (i < at || i == at && len(line) > length) {
			at, length = i, len(line)
		}
	}
	return at, length
}

// partialMatch returns the length of the longest suffix of text that is a prefix of a secret.
func (w *Writer) partialMatch(text []byte) int {
	longest := 0
	for _, line := range w.lines {
		for n := min(len(line)-1, len(text)); n > longest; n-- {
			if bytes.HasSuffix(text, line[:n]) {
				longest = n
			}
		}
	}
	return longest
}

// Flush writes the bytes that were held back. Call it after the last Write.
func (w *Writer) Flush() error { return w.write(nil, true) }
