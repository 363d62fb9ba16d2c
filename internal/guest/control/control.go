//go:build linux

// Package control implements the protocol between a guest's commands and the guest's agent. It uses
// a socket that only root can open. The request and the response are JSON values. After the
// response, the agent sends the requested data and closes the connection.
package control

import (
	"bytes"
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

// ErrRefused means that the agent rejected the request. The wrapping error contains the agent's
// message.
var ErrRefused = errors.New("refused")

// Request is a request to the agent.
type Request struct {
	Command       string               `json:"command"` // one of the command constants
	Configuration *guest.Configuration `json:"configuration,omitempty"`
	Update        *guest.Update        `json:"update,omitempty"`
	Wait          bool                 `json:"wait,omitempty"`   // for Status and Log: block until the user data has finished
	Reboot        bool                 `json:"reboot,omitempty"` // for End: reboot instead of powering off
	Minutes       int                  `json:"minutes,omitempty"`
	// Caller is the process ID of the client. The agent reads it from the socket's peer
	// credentials.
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
	Update      = "update"
	Suspend     = "suspend" // the guest has been fenced
	Abandon     = "abandon" // the user data's processes are about to be killed
)

type response struct {
	Error string `json:"error,omitempty"`
}

// Handler serves a request and writes the result to w. The client receives an error only if the
// handler has not written anything yet.
type Handler func(ctx context.Context, request Request, w io.Writer) error

// Listen creates the socket, and replaces any socket that an earlier agent left behind.
func Listen(path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // the directory also contains programs for all users
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	listener, err := net.Listen("unix", path) //nolint:noctx // does not block
	if err != nil {
		return nil, err
	}
	return listener, os.Chmod(path, 0o600)
}

// Serve serves requests until the listener is closed. The contexts of the handlers derive from ctx.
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
	defer conn.Close() //nolint:errcheck // the client has disconnected or received its response
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var request Request
	if err := json.NewDecoder(conn).Decode(&request); err != nil {
		return
	}
	request.Caller = peerOf(conn)
	go func() { // the client sends nothing more, so this read returns when it disconnects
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

// AgentPID returns the PID of the agent that listens at socket. The PID is 0 if the agent is in
// another PID namespace.
func AgentPID(socket string) (int, error) {
	conn, err := net.Dial("unix", socket) //nolint:noctx // does not block
	if err != nil {
		return 0, fmt.Errorf("failed to connect to the guest agent: %w", err)
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	return peerOf(conn), nil
}

func peerOf(conn net.Conn) (pid int) {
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

// responseWriter is a writer that sends a success response before the first byte of data.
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

// Call sends a request to the agent at socket, and copies the result to w.
func Call(socket string, request Request, w io.Writer) error {
	conn, err := net.Dial("unix", socket) //nolint:noctx // does not block
	if err != nil {
		return fmt.Errorf("failed to connect to the guest agent: %w", err)
	}
	defer conn.Close() //nolint:errcheck // the response has been read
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
	if _, err := io.CopyN(io.Discard, rest, 1); err != nil { // skip the newline after the response
		return err
	}
	_, err = io.Copy(w, rest)
	return err
}

// Phase asks the agent of this guest for its phase.
func Phase() (guest.Phase, error) {
	var reply bytes.Buffer
	if err := Call(Socket, Request{Command: Status}, &reply); err != nil {
		return "", err
	}
	var status guest.Status
	err := json.Unmarshal(reply.Bytes(), &status)
	return status.Phase, err
}
