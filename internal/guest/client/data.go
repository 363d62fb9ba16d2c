package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"golang.org/x/crypto/ssh"
)

// ErrAgentTooOld means that the guest's agent lacks a capability. If an upload of a newer agent has failed, the
// wrapping error names the cause and the remedy.
var ErrAgentTooOld = errors.New("guest's agent is too old")

// Data starts `infra-guest data` in the guest, and returns the command's standard input and output.
// If the guest's agent lacks a capability, Data uploads the program that Config.Agent names. If that is
// impossible, Data fails with ErrAgentTooOld.
//
// The stream ends when ctx is canceled. A read returns io.EOF only if the command has succeeded.
// Otherwise the error wraps ErrRefused with the command's message, or ErrUnreachable.
func (c *Client) Data(ctx context.Context) (io.ReadWriteCloser, error) {
	program, err := c.dataProgram(ctx)
	if err != nil {
		return nil, err
	}
	return c.open(ctx, "exec "+program+" data")
}

// stream is the standard input and output of a command. It works through pipes, so that Close
// interrupts a read or a write even if the guest does not answer.
type stream struct {
	*io.PipeReader
	input *io.PipeWriter
	stop  context.CancelCauseFunc
}

func (s *stream) Write(p []byte) (int, error) { return s.input.Write(p) }

// Close ends the command's input and output.
func (s *stream) Close() error {
	s.stop(io.ErrClosedPipe)
	return nil
}

func (c *Client) open(ctx context.Context, command string) (io.ReadWriteCloser, error) {
	ctx, stop := context.WithCancelCause(ctx)
	fromGuest, output := io.Pipe()
	input, toGuest := io.Pipe()
	var once sync.Once
	end := func(err error) {
		once.Do(func() {
			_ = output.CloseWithError(err)
			_ = input.CloseWithError(err)
		})
	}
	context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })
	c.calls.Go(func() {
		defer stop(nil)
		end(c.pipe(ctx, stop, command, input, output))
	})
	return &stream{PipeReader: fromGuest, input: toGuest, stop: stop}, nil
}

// pipe runs a command until it exits or ctx is canceled.
func (c *Client) pipe(ctx context.Context, abort context.CancelCauseFunc, command string, in io.Reader, out io.Writer) error {
	session, err := c.ssh.NewSession()
	if err != nil {
		return unreachable(ctx, err)
	}
	defer context.AfterFunc(ctx, func() { _ = session.Close() })()
	defer session.Close() //nolint:errcheck // the command has finished
	message := &limited{limit: maxMessage}
	session.Stdin, session.Stdout, session.Stderr = in, out, &capped{message, maxOutput, abort}
	err = session.Run(command)
	var exit *ssh.ExitError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &exit) && exit.Signal() == string(ssh.SIGTERM): // The agent reports this for every command that its shutdown ends.
		return fmt.Errorf("%w: the command was ended by the signal TERM, probably because the guest was shutting down or restarting", ErrRefused)
	case exit != nil && exit.Signal() != "":
		return fmt.Errorf("%w: the command was ended by the signal %.16s", ErrRefused, oneLine(exit.Signal()))
	case exit != nil:
		return fmt.Errorf("%w: %s", ErrRefused, oneLine(message.kept.String()))
	}
	return unreachable(ctx, err)
}
