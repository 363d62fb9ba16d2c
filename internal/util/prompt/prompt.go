// Package prompt reads a user's answers. A read from a terminal cannot be interrupted, so it continues in the
// background if the context is canceled.
package prompt

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Line returns the next line without surrounding space, or "" at the end of the input. It reads nothing beyond the line.
func Line(ctx context.Context, in io.Reader) (string, error) {
	return await(ctx, func() (line []byte, _ error) {
		for next := make([]byte, 1); ; line = append(line, next[0]) {
			if _, err := io.ReadFull(in, next); err != nil || next[0] == '\n' {
				return line, err
			}
		}
	})
}

// Secret is like Line, but a terminal does not echo the input.
func Secret(ctx context.Context, in io.Reader) (string, error) {
	if !IsTerminal(in) {
		return Line(ctx, in)
	}
	fd := int(in.(*os.File).Fd())
	if state, err := term.GetState(fd); err == nil {
		defer term.Restore(fd, state) //nolint:errcheck // it only matters after an interrupt
	}
	return await(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
}

// Yes reports whether the next line is y or yes.
func Yes(ctx context.Context, in io.Reader) (bool, error) {
	line, err := Line(ctx, in)
	return strings.EqualFold(line, "y") || strings.EqualFold(line, "yes"), err
}

func await(ctx context.Context, read func() ([]byte, error)) (string, error) {
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case err := <-done:
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
	}
	return strings.TrimSpace(string(line)), nil
}
