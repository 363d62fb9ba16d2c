package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/gorilla/websocket"
	"golang.org/x/crypto/ssh"

	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
)

const (
	// maxUnacknowledged is the amount of output at which a terminal stops reading from its guest.
	maxUnacknowledged = 256 << 10
	// maxPendingInput and maxPendingMessages limit the input that the guest has not read yet.
	maxPendingInput    = 8 << 20
	maxPendingMessages = 4096
	// maxCells limits the rows and the columns of a terminal.
	maxCells = 1000
)

// terminal connects a page to a shell. The page's messages never wait for the guest, because a
// blocked input would also block the acknowledgements for which the output waits.
type terminal struct {
	page *socket
	// done is closed when the stream ends.
	done <-chan struct{}

	input        chan []byte
	pendingInput atomic.Int64
	// size is the latest size. resized and acknowledged signal changes.
	size                  atomic.Pointer[Control]
	resized, acknowledged chan struct{}
	unacknowledged        atomic.Int64
	// output serializes the writes of the shell's two output streams.
	output sync.Mutex
}

func (t *terminal) receive(kind int, data []byte) {
	var c Control
	switch {
	case kind == websocket.BinaryMessage && (t.pendingInput.Add(int64(len(data))) > maxPendingInput || len(t.input) == cap(t.input)):
		t.page.cancel(ended("The guest has stopped reading its input."))
	case kind == websocket.BinaryMessage:
		t.input <- data
	case json.Unmarshal(data, &c) != nil:
		t.page.cancel(ended("The page has sent an invalid message."))
	case c.Type == "ack" && c.Bytes > 0:
		t.unacknowledged.Add(-min(int64(c.Bytes), t.unacknowledged.Load()))
		signal(t.acknowledged)
	case c.Type == "resize" && c.Cols > 0 && c.Rows > 0:
		c.Cols, c.Rows = min(c.Cols, maxCells), min(c.Rows, maxCells)
		t.size.Store(&c)
		signal(t.resized)
	}
}

// Write sends output to the page. It blocks while the page has too much unacknowledged output.
func (t *terminal) Write(p []byte) (n int, err error) {
	t.output.Lock()
	defer t.output.Unlock()
	for n < len(p) && err == nil {
		if part := min(len(p)-n, maxUnacknowledged-int(t.unacknowledged.Load())); part > 0 {
			t.unacknowledged.Add(int64(part))
			n, err = n+part, t.page.sendBytes(p[n:n+part])
			continue
		}
		select {
		case <-t.acknowledged:
		case <-t.done:
			err = io.ErrClosedPipe
		}
	}
	return n, err
}

// forward passes the input and the size to the shell until the stream ends.
func (t *terminal) forward(session *ssh.Session, in io.Writer) {
	for {
		select {
		case <-t.done:
			return
		case data := <-t.input:
			_, _ = in.Write(data) // A failure also ends the session.
			t.pendingInput.Add(-int64(len(data)))
		case <-t.resized:
			size := t.size.Load()
			_ = session.WindowChange(size.Rows, size.Cols)
		}
	}
}

func dimension(r *http.Request, name string, fallback int) int {
	if n, err := strconv.Atoi(r.URL.Query().Get(name)); err == nil && n > 0 {
		return min(n, maxCells)
	}
	return fallback
}

// terminal runs a login shell in a guest.
func (s *Server) terminal(ctx context.Context, r *http.Request, page *socket) error {
	t := &terminal{
		page: page, done: ctx.Done(), input: make(chan []byte, maxPendingMessages), resized: make(chan struct{}, 1), acknowledged: make(chan struct{}, 1),
	}
	page.listen(t.receive)
	release, err := acquire(s.terminals, "terminals")
	if err != nil {
		return err
	}
	defer release()
	g, err := s.readQuery(ctx, r)
	if err != nil {
		return err
	}
	conn, err := s.login(ctx, g, guestclient.TerminalVersion)
	if err != nil {
		return err
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer page.cancel(nil)
	tasks.Go(func() {
		<-ctx.Done()
		_ = conn.Close() // This interrupts every call that waits for the guest.
	})
	session, err := conn.NewSession()
	if err != nil {
		return err
	}
	in, err := session.StdinPipe()
	if err != nil {
		return err
	}
	session.Stdout, session.Stderr = t, t
	_ = session.Setenv("LANG", "C.UTF-8") // If the guest refuses the variable, its own locale applies.
	if err := session.RequestPty("xterm-256color", dimension(r, "rows", 24), dimension(r, "cols", 80), ssh.TerminalModes{ssh.IUTF8: 1}); err != nil {
		return fmt.Errorf("the guest has refused a terminal: %w", err)
	}
	t.output.Lock() // The message "open" precedes all output.
	if err = session.Shell(); err == nil {
		err = page.send(Control{Type: "open"})
	}
	t.output.Unlock()
	if err != nil {
		return fmt.Errorf("the guest has refused a shell: %w", err)
	}
	tasks.Go(func() { t.forward(session, in) })
	err = session.Wait()
	if exit, ok := errors.AsType[*ssh.ExitError](err); ok {
		return ended(fmt.Sprintf("The shell has exited with status %d.", exit.ExitStatus()))
	}
	if err != nil {
		return ended("The connection to the guest has ended.")
	}
	return ended("The shell has exited.")
}
