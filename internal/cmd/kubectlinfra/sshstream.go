package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/projects"
)

// sshStream is the input and the output of a command in a guest.
type sshStream struct {
	*io.PipeReader
	input *os.File
	stop  func()
	ended chan struct{}
}

func (s *sshStream) Write(p []byte) (int, error) { return s.input.Write(p) }

// Close ends the command, and waits for the exit of ssh.
func (s *sshStream) Close() error {
	s.stop()
	_ = s.PipeReader.Close() // It never fails.
	<-s.ended
	return s.input.Close()
}

// connectWithSSH uses OpenSSH, so that the user's settings for reaching a host apply. The errors of ssh and of the
// command go to messages.
func connectWithSSH(c *client.Client, messages io.Writer) projects.Connect {
	return func(ctx context.Context, g client.GuestRef, command string) (io.ReadWriteCloser, error) {
		in, input, err := os.Pipe() // With any other reader, the exit of ssh would wait for more input.
		if err != nil {
			return nil, err
		}
		output, out := io.Pipe()
		ctx, stop := context.WithCancel(ctx)
		s := &sshStream{PipeReader: output, input: input, stop: stop, ended: make(chan struct{})}
		go func() {
			defer close(s.ended)
			defer in.Close() //nolint:errcheck // the pipe is only read
			err := loggedIn(ctx, c, g, func(l *sshLogin) error {
				args := slices.Concat([]string{"-e", "none", "-T"}, l.options(), []string{"--", l.Address, command})
				return Streams{In: in, Out: out, Err: messages}.run(ctx, "ssh", args)
			})
			if ended, ok := errors.AsType[*exit](err); ok { // The exit code of ssh must not become that of the plugin.
				err = errors.New(cmp.Or(ended.Error(), fmt.Sprint("ssh has exited with code ", ended.code)))
			}
			out.CloseWithError(err)
		}()
		return s, nil
	}
}
