package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/gorilla/websocket"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// This file serves the firehoses and the Jetstream over in-memory WebSocket connections.

const jetstreamHost = "jetstream.test"

var errConnectionRefused = errors.New("connection refused")

// pipeListener is a listener for the connections of internet.DialContext.
type pipeListener struct {
	conns chan net.Conn
	done  <-chan struct{}
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (pipeListener) Close() error { return nil }

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// DialContext implements pdsnet.Dialer.
func (n *internet) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case n.listener.conns <- server:
		return client, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// serveStream sends the events of the requested host, until the client disconnects or the stream is refused.
func (n *internet) serveStream(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	log := n.openStream(r.Host, cancel)
	if log == nil {
		http.Error(w, "WebSockets are not allowed", http.StatusForbidden)
		return
	}
	kind := websocket.BinaryMessage
	sent, _, _ := log.State()
	if r.Host == jetstreamHost {
		kind = websocket.TextMessage
	} else if cursor, err := strconv.ParseUint(r.URL.Query().Get("cursor"), 10, 64); err == nil {
		sent = cursor
	}
	conn, err := (&websocket.Upgrader{}).Upgrade(w, r, nil)
	if err != nil {
		return // Upgrade has responded.
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	go func() {
		defer cancel()
		_, _, _ = conn.ReadMessage() // It answers pings until the connection closes.
	}()
	sendEvents(ctx, conn, kind, log, sent)
}

// sendEvents sends the events after a sequence number until ctx is canceled.
func sendEvents(ctx context.Context, conn *websocket.Conn, kind int, log *firehose.Log, sent uint64) {
	for ctx.Err() == nil {
		_, _, changed := log.State()
		events, _ := log.After(sent, 1<<20) // A log without a store cannot fail.
		for _, e := range events {
			if conn.WriteMessage(kind, e.Frame) != nil {
				return
			}
			sent = e.Seq
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// openStream returns the events of a host, or nil if its stream is refused.
func (n *internet) openStream(host string, disconnect func()) *firehose.Log {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.homes[host]
	if h == nil && n.refused[jetstreamHost] || h != nil && (h.gone || n.refused[h.did]) {
		return nil
	}
	n.connections[host] = append(n.connections[host], disconnect)
	if h == nil {
		return n.jetstream
	}
	return h.events
}

// disconnect closes the streams of a host. The caller must hold n.mu.
func (n *internet) disconnect(host string) {
	for _, disconnect := range n.connections[host] {
		disconnect()
	}
	delete(n.connections, host)
}

// relay publishes a commit on the Jetstream, which has neither filters nor a history. The caller must hold n.mu.
func (n *internet) relay(did, rev string, key atproto.Key, op repository.Op) {
	frame, err := json.Marshal(map[string]any{"did": did, "time_us": time.Now().UnixMicro(), "kind": "commit", "commit": map[string]string{
		"rev": rev, "operation": op.Action(), "collection": key.Collection, "rkey": key.RKey, "cid": op.Value.String(),
	}})
	n.chain.must(err)
	last, _, _ := n.jetstream.State()
	n.jetstream.Append([]firehose.Event{{Seq: last + 1, At: time.Now(), Frame: frame}})
}
