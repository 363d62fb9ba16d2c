package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// pausedExitCode is the shell's exit code if it skips a command. Common programs do not use it.
	pausedExitCode = 197
	// maxShellOutput limits the output of the shell's startup files.
	maxShellOutput = 64 << 10
	// killWait is how long ExitCode waits for the guest to confirm that it has killed a command.
	killWait = time.Second
)

// ExitCode runs a program, whose output stays in the guest. If ctx ends first, it kills the program's
// process group and returns the context's cause. Any other error wraps ErrPaused, ErrRefused or
// ErrUnreachable.
//
// The program never runs during a backup's pause. A pause creates its file before it stops any process,
// so either the shell finds the file, or the pause finds the program.
func (c *Client) ExitCode(ctx context.Context, args []string) (int, error) {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = printable.ShellQuote(arg)
	}
	return c.exitCode(ctx, "exec "+strings.Join(words, " ")+" >/dev/null 2>&1", io.Discard)
}

// CheckProject is like ExitCode for the check of a Compose project. The report is nil if the guest prints none.
func (c *Client) CheckProject(ctx context.Context) (code int, report *projectreport.Report, err error) {
	var output bytes.Buffer
	if code, err = c.exitCode(ctx, "export "+projectreport.Variable+"=1; exec "+project.Program+" check 2>/dev/null", &output); err != nil {
		return 0, nil, err
	}
	text := bytes.TrimSpace(output.Bytes())
	if decodeObjects(text[bytes.LastIndexByte(text, '\n')+1:], &report) != nil {
		report = nil
	}
	return code, report, nil
}

// InheritImages gives the runner of a new guest the choices of images that are newer than its data.
func (c *Client) InheritImages(ctx context.Context, record project.ImageRecord) error {
	input, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return c.call(ctx, project.Runner+" compose inherit", input, io.Discard)
}

// UnsavedMounts returns the paths that the guest's Compose project mounts, and that have files outside dataPaths. It omits
// those of the guest's system. The result is untrusted.
func (c *Client) UnsavedMounts(ctx context.Context, dataPaths []string) (paths []string, _ error) {
	words := []string{project.Runner, "compose", "unsaved"}
	for _, dir := range dataPaths {
		words = append(words, printable.ShellQuote(dir))
	}
	var output bytes.Buffer
	if err := c.call(ctx, strings.Join(words, " "), nil, &output); err != nil {
		return nil, err
	}
	text := bytes.TrimSpace(output.Bytes())
	err := json.Unmarshal(text[bytes.LastIndexByte(text, '\n')+1:], &paths)
	return slices.DeleteFunc(paths, project.IsSystemMount), err
}

// exitCode can still write to output after it has returned an error.
func (c *Client) exitCode(ctx context.Context, command string, output io.Writer) (int, error) {
	command = fmt.Sprintf("test -e %s && exit %d; %s", guest.FreezeRecord, pausedExitCode, command)
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	var err error
	done := make(chan struct{})
	c.calls.Go(func() {
		defer close(done)
		err = c.runKillable(ctx, abort, command, output)
	})
	select {
	case <-done:
	case <-ctx.Done():
		c.calls.Go(func() { c.closeUnless(done) })
		select {
		case <-done:
		case <-time.After(killWait):
		}
	}
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	switch exit, exited := errors.AsType[*ssh.ExitError](err); {
	case err == nil:
		return 0, nil
	case !exited:
		return 0, unreachable(ctx, err)
	case exit.ExitStatus() == pausedExitCode:
		return 0, ErrPaused
	default:
		return exit.ExitStatus(), nil
	}
}

func (c *Client) runKillable(ctx context.Context, abort context.CancelCauseFunc, command string, output io.Writer) error {
	session, err := c.ssh.NewSession()
	if err != nil {
		return err
	}
	defer session.Close() //nolint:errcheck // the command has finished
	if ctx.Err() != nil {
		return ctx.Err()
	}
	refuse := func(cause error) { abort(fmt.Errorf("%w: %w", ErrRefused, cause)) }
	session.Stdout, session.Stderr = &capped{output, maxShellOutput, refuse}, &capped{io.Discard, maxShellOutput, refuse}
	if err := session.Start(command); err != nil {
		return err
	}
	// Every release of the agent sends a session's signal to the whole process group.
	defer context.AfterFunc(ctx, func() {
		_ = session.Signal(ssh.SIGKILL) // fails if the session has ended
		_ = session.Close()
	})()
	return session.Wait()
}

// closeUnless closes the connection unless an abandoned call ends soon, so that such calls cannot pile up.
func (c *Client) closeUnless(done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(2 * keepAlive):
		_ = c.ssh.Close()
	}
}
