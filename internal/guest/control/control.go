// Package control is the protocol between the commands in a guest and its agent. It uses a socket that
// only root can open. The request and the response are JSON values. The requested data follows the
// response until the agent closes the connection.
package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// Socket is where the agent of a guest listens.
const Socket = guest.RunDir + "/control.sock"

// ErrRefused: the agent said no, with words.
var ErrRefused = errors.New("refused")

// Request is one thing that is asked of the agent.
type Request struct {
	Command       string               `json:"command"` // one of the constants
	Configuration *guest.Configuration `json:"configuration,omitempty"`
	Wait          bool                 `json:"wait,omitempty"`   // of Status and Log: until the user data has ended
	Reboot        bool                 `json:"reboot,omitempty"` // of End: to be started again
	Minutes       int                  `json:"minutes,omitempty"`
	// Caller is the process that asks. The agent finds it out by itself.
	Caller int `json:"-"`
}

// The commands.
const (
	Configure   = "configure"
	Status      = "status"
	Log         = "log"
	Acknowledge = "acknowledge"
	End         = "end"
	CancelEnd   = "cancel-end"
)

type response struct {
	Error string `json:"error,omitempty"`
}

// Handler does what a request asks, and writes the answer. Once it has written, it can't
// refuse any more.
type Handler func(ctx context.Context, request Request, w io.Writer) error

// Listen makes the socket, in place of one that an earlier agent left.
func Listen(path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // the programs beside it are everybody's
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	listener, err := net.Listen("unix", path) //nolint:noctx // at once
	if err != nil {
		return nil, err
	}
	return listener, os.Chmod(path, 0o600)
}

// Serve answers requests until the listener is closed. ctx is that of the handlers.
func Serve(ctx context.Context, listener net.Listener, handle Handler) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go serve(ctx, conn, handle)
	}
}

func serve(ctx context.Context, conn net.Conn, handle Handler) {
	defer conn.Close() //nolint:errcheck // who asked is gone, or was told
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var request Request
	if err := json.NewDecoder(conn).Decode(&request); err != nil {
		return
	}
	request.Caller = callerOf(conn)
	go func() { // who asked says nothing more: this ends when it is gone
		_, _ = io.Copy(io.Discard, conn)
		cancel()
	}()
	w := &responseWriter{to: conn}
	if err := handle(ctx, request, w); err != nil && !w.begun {
		if data, err := json.Marshal(response{Error: err.Error()}); err == nil {
			_, _ = conn.Write(append(data, '\n'))
		}
		return
	}
	_, _ = w.Write(nil)
}

func callerOf(conn net.Conn) (pid int) {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		if who, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(who.Pid)
		}
	})
	return pid
}

// responseWriter says that there was no error before it writes.
type responseWriter struct {
	to    io.Writer
	begun bool
}

func (w *responseWriter) Write(p []byte) (int, error) {
	if !w.begun {
		w.begun = true
		if _, err := io.WriteString(w.to, "{}\n"); err != nil {
			return 0, err
		}
	}
	if len(p) == 0 {
		return 0, nil
	}
	return w.to.Write(p)
}

// Call asks the agent at socket, and copies its answer to w.
func Call(socket string, request Request, w io.Writer) error {
	conn, err := net.Dial("unix", socket) //nolint:noctx // at once
	if err != nil {
		return fmt.Errorf("failed to connect to the guest agent: %w", err)
	}
	defer conn.Close() //nolint:errcheck // all was read
	if err := json.NewEncoder(conn).Encode(request); err != nil {
		return err
	}
	decoder := json.NewDecoder(conn)
	var a response
	if err := decoder.Decode(&a); err != nil {
		return fmt.Errorf("the guest agent did not respond: %w", err)
	}
	if a.Error != "" {
		return fmt.Errorf("%w: %s", ErrRefused, a.Error)
	}
	rest := io.MultiReader(decoder.Buffered(), conn)
	if _, err := io.CopyN(io.Discard, rest, 1); err != nil { // the line's end
		return err
	}
	_, err = io.Copy(w, rest)
	return err
}
