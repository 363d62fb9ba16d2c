package console

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// maxStreams limits the open terminals, logs and overviews, each separately.
	maxStreams = 16
	// maxLog limits the log that a page receives, in bytes.
	maxLog = 1 << 20
	// heartbeat is the longest pause between two updates.
	heartbeat = 3 * time.Second
	// writeTimeout disconnects a page that has stopped reading.
	writeTimeout = time.Minute
	// loginTimeout limits a login to a guest.
	loginTimeout = 20 * time.Second
)

// upgrader accepts every origin, because the guard has already checked it.
var upgrader = websocket.Upgrader{Subprotocols: []string{"infra-console"}, CheckOrigin: func(*http.Request) bool { return true }}

// socket is a WebSocket to the page. Its writing methods are safe for concurrent use.
type socket struct {
	conn    *websocket.Conn
	writing sync.Mutex
	readers sync.WaitGroup
	cancel  context.CancelCauseFunc
}

// stream returns a handler that runs a function on a WebSocket. The function must call listen. The
// page receives the function's error in a final message.
func stream(run func(context.Context, *http.Request, *socket) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, err := upgrader.Upgrade(w, r, nil)
		if err != nil {
			return // Upgrade has sent the error.
		}
		conn.SetReadLimit(maxRequest)
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		s := &socket{conn: conn, cancel: cancel}
		defer s.readers.Wait()
		defer conn.Close() //nolint:errcheck // the stream has ended
		defer context.AfterFunc(r.Context(), func() { _ = conn.Close() })()
		if err := run(ctx, r, s); err != nil {
			if cause, ok := errors.AsType[*requestError](context.Cause(ctx)); ok {
				err = cause
			}
			failure := explain(err)
			end := Control{Type: "end", Message: failure.Message, Outage: failure.status >= http.StatusInternalServerError}
			_ = s.send(end) // The page may have disconnected.
		}
		// Wait for the page to confirm the close. Otherwise unread input causes a reset, which can discard the last output.
		deadline := time.Now().Add(5 * time.Second)
		_ = conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), deadline)
		_ = conn.NetConn().SetReadDeadline(deadline)
		s.readers.Wait()
	})
}

// listen passes the page's messages to a function, which may be nil. It cancels the stream's context
// when the page disconnects.
func (s *socket) listen(receive func(kind int, data []byte)) {
	s.readers.Go(func() {
		for {
			kind, data, err := s.conn.ReadMessage()
			if err != nil {
				s.cancel(err)
				return
			}
			if receive != nil {
				receive(kind, data)
			}
		}
	})
}

func (s *socket) write(do func() error) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	_ = s.conn.SetWriteDeadline(time.Now().Add(writeTimeout)) // It cannot fail.
	return do()
}

func (s *socket) send(value any) error {
	return s.write(func() error { return s.conn.WriteJSON(value) })
}

func (s *socket) sendBytes(data []byte) error {
	return s.write(func() error { return s.conn.WriteMessage(websocket.BinaryMessage, data) })
}

// ended returns the error with which a stream ends normally.
func ended(message string) error { return failf(http.StatusOK, "%s", message) }

// acquire takes one of the limited slots for a stream.
func acquire(slots chan struct{}, what string) (release func(), err error) {
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	default:
		return nil, failf(http.StatusTooManyRequests, "the console allows only %d open %s: close one first", cap(slots), what)
	}
}

// live sends the rows and their changes.
func (s *Server) live(ctx context.Context, _ *http.Request, page *socket) error {
	page.listen(nil)
	subscriber, cancel := s.hub.subscribe()
	defer cancel()
	for ctx.Err() == nil && page.send(s.hub.next(subscriber)) == nil {
		select {
		case <-ctx.Done():
		case <-subscriber.wake:
		case <-time.After(heartbeat):
		}
	}
	return nil
}

// login connects to a guest with a new key, a new certificate and the guest's pinned host keys. An
// empty client version selects the guest agent's own SSH server.
func (s *Server) login(ctx context.Context, g *guest, version string) (*guestclient.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	private, public, err := authorizedkey.Generate()
	if err != nil {
		return nil, err
	}
	access, err := guestaccess.RequestSSHAccess(ctx, s.opts.Contracts, g.declared(), public)
	if err != nil {
		return nil, err
	}
	config, _, err := access.GuestConfig(private)
	if err != nil {
		return nil, err
	}
	config.Version = version
	conn, err := guestclient.Dial(ctx, config)
	if err != nil { // A guest's timeout must not count as an outage of the API server.
		return nil, failf(http.StatusBadGateway, "the login to %s has failed: %v", g.Name, err)
	}
	return conn, nil
}

// logWriter sends at most maxLog bytes to the page, and then ends the stream.
type logWriter struct {
	page *socket
	sent int
}

func (w *logWriter) Write(p []byte) (int, error) {
	if room := maxLog - w.sent; len(p) > room {
		full := ended("The console shows only the first 1 MiB. To read further, run the command.")
		_, err := w.Write(p[:room]) // The page's decoder withholds an incomplete character.
		w.page.cancel(full)
		return 0, errors.Join(full, err)
	}
	w.sent += len(p)
	return len(p), w.page.sendBytes(p)
}

// log follows the output of the user data as `kubectl infra logs -f` does.
func (s *Server) log(ctx context.Context, r *http.Request, page *socket) error {
	page.listen(nil)
	release, err := acquire(s.logs, "logs")
	if err != nil {
		return err
	}
	defer release()
	g, err := s.readQuery(ctx, r)
	if err == nil && g.d.AwaitsGuest(g.Contract) {
		if err = s.opts.Client.AwaitGuest(ctx, g.d, g.Contract); err == nil {
			g, err = s.readQuery(ctx, r)
		}
	}
	if err != nil {
		return err
	}
	name, err := g.declared().ComputeContractName()
	if err != nil {
		return err
	}
	cc, err := s.opts.Contracts.ComputeContract(ctx, name)
	if err != nil {
		return err
	}
	limited := &logWriter{page: page}
	switch err := s.copyLog(ctx, g, cc, limited); {
	case err != nil:
		return err
	case limited.sent == 0:
		return ended(guestaccess.NoLog(cc))
	}
	return ended("The log is complete.")
}

func (s *Server) copyLog(ctx context.Context, g *guest, cc *v1alpha1.ComputeContract, out io.Writer) error {
	if !guestaccess.LogInGuest(cc) {
		stored, err := guestaccess.StoredLog(ctx, s.opts.Contracts, client.DirectGuest{ComputeContract: cc})
		if err == nil {
			_, err = out.Write(stored)
		}
		return err
	}
	err := guestaccess.CheckLog(cc)
	if err == nil {
		err = guestaccess.CopyLiveLog(ctx, s.opts.Contracts, cc.Name, out, func(w io.Writer) (lost bool, err error) {
			err = s.followLog(ctx, g, w)
			return err != nil, err
		})
	}
	// The guest can return, or its log can be stored, so the page must try again.
	if err != nil && explain(err).status == http.StatusUnprocessableEntity {
		return failf(http.StatusBadGateway, "%v", err)
	}
	return err
}

// followLog copies the log from a guest. It returns an error unless the user data has finished.
func (s *Server) followLog(ctx context.Context, g *guest, w io.Writer) error {
	conn, err := s.login(ctx, g, "")
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the log has ended
	// A shutdown can break the connection, kill the command, or end it without an error.
	if conn.Follow(ctx, w) == nil {
		if status, err := conn.Status(ctx); err == nil && status.Finished() {
			return nil
		}
	}
	return failf(http.StatusBadGateway, "the log of %s was interrupted", g.Name)
}
