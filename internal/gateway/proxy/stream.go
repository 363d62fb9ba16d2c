package proxy

import (
	"context"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"
)

// These are the limits of HTTP/2.
const (
	maxStreams, maxFrameBytes = 128, 16 << 10
	// The server buffers one window of a request's body. A client may send the minimum before it knows the server's settings.
	minUploadWindow, maxUploadWindow = 64 << 10, 1 << 20
	// multiplexedBytes is the charge for a blocked socket, apart from its streams.
	multiplexedBytes = 256 << 10
	// resetGrace is how long the reset of a stream may wait for a blocked socket.
	resetGrace = time.Second / 4
)

// streamKey is the context key for the stream of a request, if it has one.
type streamKey struct{}

// stream is the response to an HTTP/2 request. Flow control blocks it without blocking the socket, so it reports its own
// blocked writes.
type stream struct {
	http.ResponseWriter
	socket *visitorConn
	// remaining is the length of the body that is not written yet. If the length is unknown, readsAhead is true instead.
	remaining  int64
	readsAhead bool
	slot
}

// transfer describes some bytes that the stream holds.
func (s *stream) transfer(bytes int64) transfer {
	return transfer{socket: s.socket, stream: s, bytes: bytes}
}

// chargeStreams applies the budget to the HTTP/2 requests of a handler.
func (s *Server) chargeStreams(handler http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 {
			handler.ServeHTTP(w, r)
			return
		}
		response := &stream{ResponseWriter: w, socket: r.Context().Value(socketKey{}).(*visitorConn)}
		response.socket.multiplexed.Store(true)
		defer response.freeSlot()
		r = r.WithContext(context.WithValue(r.Context(), streamKey{}, response))
		if r.ContentLength != 0 {
			_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // The server's deadline would destroy the body of a held request.
			body := newUnreadBody(r, response)
			defer body.end()
			r.Body = body
		}
		handler.ServeHTTP(response, r)
		_ = response.FlushError() // Otherwise net/http flushes without a charge or a timeout.
	}
}

// expect prepares the stream for a guest's response.
func (s *stream) expect(response *http.Response) {
	switch {
	case response.Body == http.NoBody:
	case response.ContentLength < 0:
		s.readsAhead, response.Body = true, newReadAhead(response.Body, s)
	default:
		s.remaining = response.ContentLength
	}
	isSmall := !s.readsAhead && s.remaining <= readAheadBytes
	if isSmall || strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		s.freeSlot()
	}
}

// watchWrite watches a write of some bytes. Behind it, the guest can fill an SSH window with the rest of the body.
func (s *stream) watchWrite(length int) (finish func()) {
	t := s.transfer(min(max(s.remaining, int64(length)), windowBytes))
	if s.readsAhead {
		t.bytes = readAheadBytes
	}
	t.backlog = t.bytes > readAheadBytes
	return s.socket.server.watch(t, s.socket.server.StallTimeout, s.reset)
}

func (s *stream) Write(p []byte) (int, error) {
	defer s.watchWrite(len(p))()
	s.remaining -= int64(len(p))
	return s.ResponseWriter.Write(p)
}

// FlushError is called by [http.ResponseController].
func (s *stream) FlushError() error {
	defer s.watchWrite(0)()
	return http.NewResponseController(s.ResponseWriter).Flush()
}

// Unwrap lets [http.ResponseController] set deadlines.
func (s *stream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// reset ends the stream. That requires a write to the socket, so it ends the whole connection if the socket is blocked too.
func (s *stream) reset(done <-chan struct{}) {
	_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(time.Unix(1, 0)) // It never fails.
	for blocked := false; !blocked; blocked = s.socket.writing.Load() {
		select {
		case <-done:
			return
		case <-time.After(resetGrace):
		}
	}
	s.socket.reset()
}

// unreadBody is the body of an HTTP/2 request. The server buffers it while the request is held or the guest is slow, so
// it counts as blocked between two reads.
type unreadBody struct {
	io.ReadCloser
	stream *stream

	mu        sync.Mutex
	remaining int64
	finish    func() // nil unless the body is being watched
}

func newUnreadBody(r *http.Request, s *stream) *unreadBody {
	b := &unreadBody{ReadCloser: r.Body, stream: s, remaining: r.ContentLength}
	if b.remaining < 0 {
		b.remaining = math.MaxInt64
	}
	b.update(0, true)
	return b
}

func (b *unreadBody) Read(p []byte) (int, error) {
	b.update(0, false)
	n, err := b.ReadCloser.Read(p)
	b.update(int64(n), err == nil)
	return n, err
}

// end stops the watching for good, although net/http can still read the body.
func (b *unreadBody) end() { b.update(math.MaxInt64, false) }

func (b *unreadBody) update(read int64, waits bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.finish != nil {
		b.finish()
	}
	b.finish, b.remaining = nil, max(0, b.remaining-read)
	if waits && b.remaining > 0 {
		server := b.stream.socket.server
		buffered := min(b.remaining, int64(server.HTTP2.MaxReceiveBufferPerStream))
		b.finish = server.watch(b.stream.transfer(buffered), never, b.stream.reset)
	}
}
