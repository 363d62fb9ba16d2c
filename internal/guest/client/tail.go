package client

import (
	"context"
	"errors"
	"fmt"
)

// LogTail returns at most the last n bytes of the log, with a note about anything omitted. It stops
// reading early if the log exceeds the output limit, or if ctx reaches its deadline. In that case,
// it returns the end of the part that it has read.
func (c *Client) LogTail(ctx context.Context, n int) ([]byte, error) {
	t := &tail{size: n}
	err := c.Log(ctx, t)
	t.trim()
	log := t.kept
	if t.dropped > 0 {
		log = append(fmt.Appendf(nil, "(%d earlier bytes were dropped)\n", t.dropped), log...)
	}
	if errors.Is(err, errTooMuchOutput) || errors.Is(err, context.DeadlineExceeded) && len(log) > 0 {
		return append(log, "\n(truncated: the guest did not finish sending its log)\n"...), nil
	}
	return log, err
}

// tail is a writer that keeps the last size bytes.
type tail struct {
	size, dropped int
	kept          []byte
}

func (t *tail) Write(p []byte) (int, error) {
	if t.kept = append(t.kept, p...); len(t.kept) > 2*t.size {
		t.trim()
	}
	return len(p), nil
}

func (t *tail) trim() {
	if extra := len(t.kept) - t.size; extra > 0 {
		t.kept = append(t.kept[:0], t.kept[extra:]...)
		t.dropped += extra
	}
}
