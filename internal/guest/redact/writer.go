// Package redact removes secrets from output streams.
package redact

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// shortest is how long a line of a secret has to be for its own masking: what is shorter
// stands everywhere by chance.
const shortest = 6

var mask = []byte("***")

// Writer writes what it is given, with each line of a secret masked. Many may write.
type Writer struct {
	mu    sync.Mutex
	to    io.Writer
	lines [][]byte
	held  []byte // the end of what was written, while it may be the begin of a line
}

// NewWriter masks secrets in what is written to w.
func NewWriter(w io.Writer, secrets map[string][]byte) *Writer {
	r := &Writer{to: w}
	for _, secret := range secrets {
		for line := range bytes.Lines(secret) {
			if line = bytes.TrimSpace(line); len(line) >= shortest {
				r.lines = append(r.lines, line)
			}
		}
	}
	return r
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := slices.Concat(w.held, p)
	w.held = nil
	var out []byte
	for {
		at, length := w.next(text)
		if length == 0 {
			break
		}
		out = append(append(out, text[:at]...), mask...)
		text = text[at+length:]
	}
	safe := len(text) - w.begun(text)
	out, w.held = append(out, text[:safe]...), bytes.Clone(text[safe:])
	if len(out) == 0 {
		return len(p), nil
	}
	if _, err := w.to.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// next finds the first secret, and the longest of those that begin there.
func (w *Writer) next(text []byte) (at, length int) {
	at = len(text)
	for _, line := range w.lines {
		if i := bytes.Index(text, line); i >= 0 && (i < at || i == at && len(line) > length) {
			at, length = i, len(line)
		}
	}
	return at, length
}

// begun is how much of the end may be the begin of a secret.
func (w *Writer) begun(text []byte) int {
	most := 0
	for _, line := range w.lines {
		for n := min(len(line)-1, len(text)); n > most; n-- {
			if bytes.HasSuffix(text, line[:n]) {
				most = n
			}
		}
	}
	return most
}

// Flush writes what was held back: nothing more comes.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	held := w.held
	w.held = nil
	if len(held) == 0 {
		return nil
	}
	_, err := w.to.Write(held)
	return err
}
