// Package proxy forwards HTTP requests to the ports of one guest, and treats the guest's responses as
// untrusted. The gateway and the console both use it, so it does not depend on Kubernetes.
package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"strconv"
	"sync"
	"time"
)

const (
	// MaxStreams limits the concurrent requests to one guest, including WebSockets.
	MaxStreams = 128
	// ConnectTimeout limits the time to log in to a guest and connect to its port.
	ConnectTimeout = 10 * time.Second
	// MaxHeaderBytes limits the headers of a request, and those of a response.
	MaxHeaderBytes = 64 << 10

	// idleTimeout is the time for which an unused connection stays open.
	idleTimeout = 90 * time.Second
	// flushInterval is the longest delay of a response that has a Content-Length. Other responses
	// are not delayed.
	flushInterval = 20 * time.Millisecond
)

// discard replaces the loggers of net/http, whose messages quote text from guests and visitors.
var discard = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)

// NewServer returns a server with the limits for a handler that calls [Proxy.Serve]. Canceling ctx
// ends all requests, including WebSockets, which [http.Server.Close] leaves open.
func NewServer(ctx context.Context, handler http.Handler) *http.Server {
	return &http.Server{
		Handler: handler, BaseContext: func(net.Listener) context.Context { return ctx }, ErrorLog: discard,
		// net/http allows 4 KiB more than MaxHeaderBytes.
		MaxHeaderBytes: MaxHeaderBytes - 4<<10, ReadHeaderTimeout: ConnectTimeout,
		// A proxy in front must close its idle connections first. Caddy does so after two minutes.
		IdleTimeout: 2 * idleTimeout,
	}
}

// Proxy forwards requests to one guest. It is safe for concurrent use.
type Proxy struct {
	trusted   Trusted
	transport *http.Transport
	streams   chan struct{}
}

// New returns a Proxy that calls dial to connect to a port of the guest. If dial's error wraps an
// [*Error], the visitor gets that response. Otherwise the visitor gets ErrBadGateway.
func New(dial func(ctx context.Context, port int) (net.Conn, error), trusted Trusted) *Proxy {
	return &Proxy{trusted: trusted, streams: make(chan struct{}, MaxStreams), transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			_, number, _ := net.SplitHostPort(address) // Serve builds the address
			port, _ := strconv.Atoi(number)
			ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
			defer cancel()
			return dial(ctx, port)
		},
		DisableCompression: true, MaxResponseHeaderBytes: MaxHeaderBytes, IdleConnTimeout: idleTimeout,
		MaxConnsPerHost: MaxStreams, MaxIdleConns: MaxStreams / 4, MaxIdleConnsPerHost: MaxStreams / 4,
	}}
}

// Close closes the idle connections to the guest's ports.
func (p *Proxy) Close() { p.transport.CloseIdleConnections() }

// Serve forwards a request to a port. Canceling the request's context closes the stream, even if the
// visitor has stopped reading. If the context's cause is an [*Error] and the guest has not answered
// yet, the visitor gets that response.
func (p *Proxy) Serve(w http.ResponseWriter, r *http.Request, port int) {
	if r.Method == http.MethodConnect {
		errMethod.ServeHTTP(w, r)
		return
	}
	select {
	case p.streams <- struct{}{}:
		defer func() { <-p.streams }()
	default:
		ErrBusy.ServeHTTP(w, r)
		return
	}
	// A canceled context does not interrupt a read from the visitor or a write to the visitor, but
	// a deadline does. The write deadline leaves time for an error page.
	controller := http.NewResponseController(w)
	interrupted := make(chan struct{})
	stop := context.AfterFunc(r.Context(), func() {
		defer close(interrupted)
		_ = controller.SetReadDeadline(time.Now())
		_ = controller.SetWriteDeadline(time.Now().Add(time.Second))
	})
	defer func() {
		if !stop() {
			<-interrupted
			panic(http.ErrAbortHandler) // the connection cannot be reused
		}
	}()
	w.Header()["Content-Type"] = nil // net/http must not guess a type
	(&httputil.ReverseProxy{
		Transport: finalOnly{completeOnly{p.transport}}, FlushInterval: flushInterval, BufferPool: buffers{}, ErrorLog: discard,
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme, pr.Out.URL.Host = "http", net.JoinHostPort("guest", strconv.Itoa(port))
			pr.Out.URL.RawQuery = pr.In.URL.RawQuery // ReverseProxy drops parameters that it cannot parse
			removeCredentials(pr.Out.Header)
			p.trusted.setForwarded(pr)
		},
		ModifyResponse: func(response *http.Response) error {
			filterCookies(response.Header)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			page := ErrBadGateway
			errors.As(errors.Join(context.Cause(r.Context()), err), &page)
			page.ServeHTTP(w, r)
		},
	}).ServeHTTP(w, r)
}

// finalOnly drops informational (1xx) responses. ReverseProxy would forward any number of them, and
// would not filter their headers.
type finalOnly struct{ http.RoundTripper }

func (t finalOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
		trace.Got1xxResponse = nil
	}
	return t.RoundTripper.RoundTrip(r)
}

// completeOnly detects a truncated response that has neither a length nor chunks. Such a response ends
// with its connection, so the body fails unless the connection confirms that the service closed it.
type completeOnly struct{ http.RoundTripper }

type eofConfirmer interface{ ConfirmEOF() error }

func (t completeOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	var conn eofConfirmer
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { conn, _ = info.Conn.(eofConfirmer) }}
	response, err := t.RoundTripper.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	if err == nil && conn != nil && response.ContentLength < 0 && len(response.TransferEncoding) == 0 && response.Body != http.NoBody {
		response.Body = confirmedBody{response.Body, conn}
	}
	return response, err
}

type confirmedBody struct {
	io.ReadCloser
	conn eofConfirmer
}

func (b confirmedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		err = cmp.Or(b.conn.ConfirmEOF(), err)
	}
	return n, err
}

// buffers reuses the buffers that copy response bodies.
type buffers struct{}

type buffer = [128 << 10]byte

var bufferPool = sync.Pool{New: func() any { return new(buffer) }}

func (buffers) Get() []byte  { return bufferPool.Get().(*buffer)[:] }
func (buffers) Put(b []byte) { bufferPool.Put((*buffer)(b)) }
