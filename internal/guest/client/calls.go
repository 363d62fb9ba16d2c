package client

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// How much is believed of a guest that says too much: it is somebody else's machine.
const (
	maxStatus = 1 << 20
	maxWords  = 1 << 10
	// maxOutput ends a call. The agent keeps less than 2 MiB of log.
	maxOutput = 16 << 20
)

// Configure sends what the guest shall be. The guest stores it whole or not at all, and
// does nothing if it has that instance-id already; the status says how far it is.
func (c *Client) Configure(ctx context.Context, configuration guest.Configuration) (*guest.Status, error) {
	if !utf8.ValidString(configuration.UserData) { // gzip: JSON has no place for it
		configuration.UserData = base64.StdEncoding.EncodeToString([]byte(configuration.UserData))
	}
	data, err := json.Marshal(configuration)
	if err != nil {
		return nil, err
	}
	return c.status(ctx, "infra-guest configure", data)
}

// Status says how far the guest is.
func (c *Client) Status(ctx context.Context) (*guest.Status, error) {
	return c.status(ctx, "infra-guest status", nil)
}

// Wait returns the status once the user data has ended.
func (c *Client) Wait(ctx context.Context) (*guest.Status, error) {
	return c.status(ctx, "infra-guest status --wait", nil)
}

// Log writes what the user data has written so far.
func (c *Client) Log(ctx context.Context, w io.Writer) error {
	return c.call(ctx, "infra-guest log", nil, w)
}

// Follow writes what the user data writes, until that has ended or exceeds the output limit.
func (c *Client) Follow(ctx context.Context, w io.Writer) error {
	return c.call(ctx, "infra-guest log --follow", nil, w)
}

// Acknowledge says that result and log are fetched, so that the guest may end.
func (c *Client) Acknowledge(ctx context.Context) error {
	return c.call(ctx, "infra-guest acknowledge", nil, io.Discard)
}

func (c *Client) status(ctx context.Context, command string, in []byte) (*guest.Status, error) {
	out := &limited{most: maxStatus}
	if err := c.call(ctx, command, in, out); err != nil {
		return nil, err
	}
	var status guest.Status
	if err := json.Unmarshal(out.kept.Bytes(), &status); err != nil {
		return nil, fmt.Errorf("%w: invalid status response: %w", ErrRefused, err)
	}
	return &status, nil
}

// call runs a command of the guest. When ctx ends it returns, and w is written to no more;
// what is left of the call ends with the connection at the latest.
func (c *Client) call(ctx context.Context, command string, in []byte, w io.Writer) error {
	out := &detachable{to: w}
	result := make(chan error, 1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.calls.Go(func() { result <- c.run(ctx, cancel, command, in, out) })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		out.detach()
		return context.Cause(ctx)
	}
}

func (c *Client) run(ctx context.Context, abort context.CancelCauseFunc, command string, in []byte, out *detachable) error {
	session, err := c.ssh.NewSession()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	defer context.AfterFunc(ctx, func() { _ = session.Close() })()
	defer session.Close() //nolint:errcheck // it has ended
	words := &limited{most: maxWords}
	session.Stdin, session.Stdout, session.Stderr = bytes.NewReader(in), &capped{out, maxOutput, abort}, &capped{words, maxOutput, abort}
	err = session.Run(command)
	var exit *ssh.ExitError
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case out.err() != nil:
		return out.err()
	case !errors.As(err, &exit):
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	case exit.ExitStatus() == 127: // of a shell that doesn't find a program
		return ErrNoAgent
	}
	return fmt.Errorf("%w: %s", ErrRefused, oneLine(words.kept.String()))
}

// oneLine makes words of somebody else's machine harmless in a condition and on a terminal.
func oneLine(words string) string {
	words = strings.ToValidUTF8(strings.TrimPrefix(strings.TrimSpace(words), "infra-guest: "), "?")
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, words)
}
