package proxy

import (
	"container/list"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// WindowMiB is the data that one SSH channel buffers while its visitor does not read.
	WindowMiB = 2
	// DefaultBufferMiB is the default of Server.BufferMiB.
	DefaultBufferMiB = 512
	// DefaultStallTimeout is long, because a slow but steady reader can block a write for minutes.
	DefaultStallTimeout = 5 * time.Minute

	// blockedAfter is the time after which a write counts as blocked.
	blockedAfter = 25 * time.Millisecond
)

// Server is an HTTP server that bounds the memory that slow visitors hold. Set its fields before you call Serve.
type Server struct {
	*http.Server
	// BufferMiB is the budget to which each blocked write charges WindowMiB. Beyond the budget, the
	// server resets the connection that has been blocked longest.
	BufferMiB int
	// StallTimeout is the time after which the server resets a blocked connection.
	StallTimeout time.Duration

	mu      sync.Mutex
	blocked list.List // of visitorConn, the longest blocked first
}

// NewServer returns a server with the limits for a handler that calls [Proxy.Serve]. Canceling ctx
// ends all requests, including WebSockets, which [http.Server.Close] leaves open.
func NewServer(ctx context.Context, handler http.Handler) *Server {
	return &Server{BufferMiB: DefaultBufferMiB, StallTimeout: DefaultStallTimeout, Server: &http.Server{
		Handler: handler, BaseContext: func(net.Listener) context.Context { return ctx }, ErrorLog: discard,
		// net/http allows 4 KiB more than MaxHeaderBytes.
		MaxHeaderBytes: MaxHeaderBytes - 4<<10,
		// This limits the headers, and the body of a refused request. The Proxy lifts it for an upload.
		ReadTimeout: ConnectTimeout,
		// A proxy in front must close its idle connections first. Caddy does so after two minutes.
		IdleTimeout: 2 * idleTimeout,
	}}
}

// Serve is like [http.Server.Serve].
func (s *Server) Serve(l net.Listener) error { return s.Server.Serve(visitorListener{l, s}) }

// charge charges a blocked write to the budget until the write is done.
func (s *Server) charge(c visitorConn, done <-chan struct{}) {
	s.mu.Lock()
	entry := s.blocked.PushBack(c)
	if s.blocked.Len()*WindowMiB > s.BufferMiB {
		s.blocked.Remove(s.blocked.Front()).(visitorConn).reset()
	}
	s.mu.Unlock()
	select {
	case <-done:
	case <-time.After(s.StallTimeout):
		c.reset()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked.Remove(entry)
}

type visitorListener struct {
	net.Listener
	server *Server
}

func (l visitorListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return visitorConn{conn, l.server}, nil
}

// visitorConn reports blocked writes. Unlike a ResponseWriter, it also sees those of a WebSocket.
type visitorConn struct {
	net.Conn
	server *Server
}

func (c visitorConn) Write(p []byte) (int, error) {
	done := make(chan struct{})
	defer close(done)
	timer := time.AfterFunc(blockedAfter, func() { c.server.charge(c, done) })
	defer timer.Stop()
	return c.Conn.Write(p)
}

func (c visitorConn) CloseWrite() error { return closeWrite(c.Conn) }

// reset closes the connection, and discards what the kernel has buffered for it.
func (c visitorConn) reset() {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close() // the blocked write reports the error
}

func closeWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
