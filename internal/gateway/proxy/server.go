package proxy

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// WindowMiB is the data that one SSH channel buffers while its visitor does not read.
	WindowMiB = 2
	// DefaultBufferMiB is the budget of a new Server.
	DefaultBufferMiB = 512
	// DefaultStallTimeout is long, because a slow but steady reader can block a write for minutes.
	DefaultStallTimeout = 5 * time.Minute

	// defaultMaxWaiting is the default of Server.MaxWaiting.
	defaultMaxWaiting = 4096
)

// Server is an HTTP server that bounds the memory that slow visitors hold. Set its fields before you call Serve.
type Server struct {
	*http.Server
	// StallTimeout is the time after which the server resets a blocked write.
	StallTimeout time.Duration
	// MaxWaiting limits the connections that are idle, or still send their handshake or their headers. Beyond the
	// limit, the server closes the one that has waited longest. It separately limits the blocked transfers.
	MaxWaiting int

	bufferMiB int

	mu        sync.Mutex
	heldSlots int64     // of all HTTP/2 connections
	blocked   list.List // of *charge, the longest blocked first
	charged   int64     // the sum of their bytes
	waiting   list.List // of visitorConn, the longest waiting first
	entries   map[net.Conn]*list.Element
}

// NewServer returns a server with the limits for a handler that calls [Proxy.Serve]. Canceling ctx
// ends all requests, including WebSockets, which [http.Server.Close] leaves open.
func NewServer(ctx context.Context, handler http.Handler) *Server {
	s := &Server{StallTimeout: DefaultStallTimeout, MaxWaiting: defaultMaxWaiting, entries: map[net.Conn]*list.Element{}}
	s.Server = &http.Server{
		ConnState: s.track,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, socketKey{}, socketOf(conn))
		},
		Handler: s.chargeStreams(handler), BaseContext: func(net.Listener) context.Context { return ctx }, ErrorLog: discard,
		// net/http allows 4 KiB more than MaxHeaderBytes.
		MaxHeaderBytes: MaxHeaderBytes - 4<<10,
		// This limits the TLS handshake, the headers, and the body of a refused request. The Proxy lifts it for an upload.
		ReadTimeout: ConnectTimeout,
		// A proxy in front must close its idle connections first. Caddy does so after two minutes.
		IdleTimeout: 2 * idleTimeout,
	}
	s.SetBudget(DefaultBufferMiB)
	return s
}

// SetBudget sets the memory to which each blocked transfer charges up to WindowMiB. Beyond it, the server resets a transfer
// of the connection that uses most. Call it before Serve.
func (s *Server) SetBudget(bufferMiB int) {
	s.bufferMiB = bufferMiB
	window := int(min(max(s.connectionBytes()/maxStreams, minUploadWindow), maxUploadWindow))
	s.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams: maxStreams, MaxReadFrameSize: maxFrameBytes, MaxReceiveBufferPerStream: window,
		// With less, the uploads that wait could leave no window to the one that the service reads. Go documents a limit
		// of 4 MiB, but does not enforce it. TestUploadsThatWaitLeaveRoomForOneMore notices if that changes.
		MaxReceiveBufferPerConnection: maxStreams * window,
	}
}

// Serve is like [http.Server.Serve].
func (s *Server) Serve(l net.Listener) error { return s.Server.Serve(visitorListener{l, s}) }

// ServeSecure is like Serve for HTTPS. It speaks HTTP/2 if the configuration offers it.
func (s *Server) ServeSecure(l net.Listener, config *tls.Config) error {
	return s.Server.Serve(tls.NewListener(visitorListener{l, s}, config))
}

// track enforces MaxWaiting.
func (s *Server) track(conn net.Conn, state http.ConnState) {
	conn = socketOf(conn) // Closing a TLS connection can block.
	s.mu.Lock()
	defer s.mu.Unlock()
	if entry := s.entries[conn]; entry != nil {
		s.waiting.Remove(entry)
		delete(s.entries, conn)
	}
	if state == http.StateNew || state == http.StateIdle {
		s.entries[conn] = s.waiting.PushBack(conn)
	}
	if s.waiting.Len() > s.MaxWaiting {
		_ = s.waiting.Remove(s.waiting.Front()).(net.Conn).Close() // its last state removes the entry
	}
}

// socketKey is the context key for a request's visitorConn.
type socketKey struct{}

func socketOf(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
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
	return &visitorConn{Conn: conn, server: l.server}, nil
}

// visitorConn reports blocked writes. Unlike a ResponseWriter, it also sees those of a WebSocket.
type visitorConn struct {
	net.Conn
	server *Server
	// multiplexed is true for HTTP/2, whose streams have their own charges.
	multiplexed atomic.Bool
	// writing is true during a write.
	writing atomic.Bool
	slots
}

func (c *visitorConn) Write(p []byte) (int, error) {
	bytes := int64(windowBytes)
	if c.multiplexed.Load() {
		bytes = multiplexedBytes
	}
	defer c.server.watch(transfer{socket: c, bytes: bytes}, c.server.StallTimeout, func(<-chan struct{}) { c.reset() })()
	c.writing.Store(true)
	defer c.writing.Store(false)
	return c.Conn.Write(p)
}

func (c *visitorConn) CloseWrite() error { return closeWrite(c.Conn) }

// reset closes the connection, and discards what the kernel has buffered for it.
func (c *visitorConn) reset() {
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
