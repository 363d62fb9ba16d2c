package devpds

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
)

// pageSize is the number of events that a subscriber reads from the log at a time.
const pageSize = 500

// isUpgrade reports whether the client requests a WebSocket connection.
func isUpgrade(r *http.Request) bool { return websocket.IsWebSocketUpgrade(r) }

// subscriber is one connection of com.atproto.sync.subscribeRepos.
type subscriber struct {
	server *Server
	conn   *websocket.Conn
	// sent is the sequence number of the last event that was sent. Initially it is the cursor.
	sent uint64
	// live is true once the subscriber has caught up. From then on, the subscriber is disconnected
	// if it lags by more than MaxBuffer events.
	live bool
}

// streamError ends a connection with an error frame.
type streamError struct{ name, text string }

// Error implements error.
func (e *streamError) Error() string { return e.name + ": " + e.text }

// closeTimeout limits the time to send the close frame. It does not delay shutdown, because
// Server.Close closes every connection.
const closeTimeout = time.Minute

// subscribeRepos serves com.atproto.sync.subscribeRepos. It returns an error only if an HTTP
// response can still be written.
//
// It chooses the stream's starting position before it completes the handshake. A client therefore
// misses no event after it has connected. The reference PDS does not guarantee this.
func (s *Server) subscribeRepos(w http.ResponseWriter, r *http.Request) error {
	last, forgotten, _ := s.log.State()
	upgrader := websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }}
	conn, err := upgrader.Upgrade(w, r, nil)
	if err != nil {
		return nil // the upgrader has written the response
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	s.running.Add(1)
	go func() { // reads control frames and detects a closed connection
		defer s.running.Done()
		defer cancel()
		for {
			if _, _, err := conn.NextReader(); err != nil {
				return
			}
		}
	}()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	defer context.AfterFunc(s.life, cancel)() //nolint:contextcheck // closing the server must also cancel the connection

	sub := &subscriber{server: s, conn: conn}
	if err = sub.begin(last, forgotten, r.URL.Query().Get("cursor"), r.URL.Query().Has("cursor")); err == nil {
		err = sub.run(ctx)
	}
	sub.finish(err)
	return nil
}

// finish sends an error frame if err is a streamError, and closes the connection.
func (sub *subscriber) finish(err error) {
	var e *streamError
	code, text := websocket.CloseNormalClosure, ""
	if errors.As(err, &e) {
		if data, err := firehose.ErrorFrame(e.name, e.text); err == nil {
			_ = sub.conn.WriteMessage(websocket.BinaryMessage, data)
		}
		code, text = websocket.ClosePolicyViolation, e.name
	}
	_ = sub.conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(code, text), time.Now().Add(closeTimeout))
	_ = sub.conn.Close()
}

// run sends events until the connection ends.
func (sub *subscriber) run(ctx context.Context) error {
	log := sub.server.log
	for {
		last, forgotten, changed := log.State()
		if sub.sent < forgotten {
			return tooSlow()
		}
		if sub.sent >= last {
			sub.live = true
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return nil
			}
		}
		events, err := log.After(sub.sent, pageSize)
		if err != nil {
			klog.FromContext(ctx).Error(err, "Embedded PDS could not read its events")
			return &streamError{"InternalServerError", "Internal Server Error"}
		}
		for _, e := range events {
			last, _, _ := log.State()
			if sub.live && last-e.Seq > uint64(sub.server.config.MaxBuffer) {
				return tooSlow()
			}
			if err := sub.conn.WriteMessage(websocket.BinaryMessage, e.Frame); err != nil {
				return err // the client has disconnected
			}
			sub.sent = e.Seq
		}
	}
}

func tooSlow() error { return &streamError{"ConsumerTooSlow", "Stream consumer too slow"} }

// begin sets the starting position. Without a cursor, the stream starts after the last event. If
// the cursor is outdated, begin sends an #info frame and starts at the beginning of the backfill
// window.
func (sub *subscriber) begin(last, forgotten uint64, cursor string, hasCursor bool) error {
	log := sub.server.log
	if !hasCursor {
		sub.sent, sub.live = last, true
		return nil
	}
	at, err := strconv.ParseInt(strings.TrimSpace(cursor), 10, 64)
	if err != nil {
		return &streamError{"InvalidRequest", fmt.Sprintf("Invalid com.atproto.sync.subscribeRepos params: Expected integer value type (got %q)", cursor)}
	}
	if at > int64(last) {
		return &streamError{"FutureCursor", "Cursor in the future."}
	}
	sub.sent = uint64(max(at, 0))
	since := sub.server.clock.Now().Add(-sub.server.config.Backfill)
	next, err := log.After(max(sub.sent, forgotten), 1)
	if err != nil {
		return err
	}
	outdated := sub.sent < forgotten || len(next) > 0 && next[0].At.Before(since)
	if !outdated {
		return nil
	}
	info, err := firehose.InfoFrame("OutdatedCursor", "Requested cursor exceeded limit. Possibly missing events")
	if err != nil {
		return err
	}
	if err := sub.conn.WriteMessage(websocket.BinaryMessage, info); err != nil {
		return err
	}
	first, found, err := log.FirstSince(max(sub.sent, forgotten), since)
	if err != nil {
		return err
	}
	if !found {
		sub.sent, sub.live = last, true
		return nil
	}
	sub.sent = first.Seq - 1
	return nil
}
