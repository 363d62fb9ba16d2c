//go:build e2e

package controlplane

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"time"
)

// line is one line of a watch stream, with its arrival time.
type line struct {
	at   time.Time
	text []byte
}

// read passes every line to the given function until the stream ends.
func read(ctx context.Context, r io.Reader, each func(line)) {
	for s := scanner(r); ctx.Err() == nil && s.Scan(); {
		each(line{time.Now(), bytes.Clone(s.Bytes())})
	}
}

// scanner returns a line scanner whose buffer can grow to hold a whole object.
func scanner(r io.Reader) *bufio.Scanner {
	s := bufio.NewScanner(r)
	s.Buffer(make([]byte, 0, 4096), 1<<20)
	return s
}
