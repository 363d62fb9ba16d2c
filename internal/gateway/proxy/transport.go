package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync/atomic"
)

// poolSize limits the idle connections of a Proxy, and also its concurrent attempts to connect.
const poolSize = 128

// requestDoneKey is the context key for a request's Done channel, from which net/http detaches a dial.
type requestDoneKey struct{}

// transport sends requests to a guest.
type transport struct{ *http.Transport }

func newTransport(dial func(context.Context, int) (net.Conn, error)) transport {
	dialing := make(chan struct{}, poolSize)
	return transport{&http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			_, number, _ := net.SplitHostPort(address) // the Proxy builds the address
			port, _ := strconv.Atoi(number)
			ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
			defer cancel()
			select {
			case dialing <- struct{}{}:
				defer func() { <-dialing }()
			case <-ctx.Value(requestDoneKey{}).(<-chan struct{}):
				return nil, context.Canceled
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			conn, err := dial(ctx, port)
			if err != nil {
				return nil, err
			}
			return settle(ctx, conn)
		},
		DisableCompression: true, MaxResponseHeaderBytes: MaxHeaderBytes, IdleConnTimeout: idleTimeout,
		MaxIdleConns: poolSize, MaxIdleConnsPerHost: poolSize,
	}}
}

// RoundTrip drops informational (1xx) responses. ReverseProxy would forward any number of them, and
// would not filter their headers.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
		trace.Got1xxResponse = nil
	}
	var conn *guestConn
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		conn = info.Conn.(*guestConn)
		conn.received.Store(0)
	}})
	response, err := t.Transport.RoundTrip(r.WithContext(context.WithValue(ctx, requestDoneKey{}, ctx.Done())))
	if err != nil {
		return nil, explain(err, r, conn)
	}
	unframed := response.ContentLength < 0 && len(response.TransferEncoding) == 0 && response.Body != http.NoBody
	if confirmer, ok := conn.Conn.(eofConfirmer); ok && unframed {
		response.Body = confirmedBody{response.Body, confirmer}
	}
	return response, nil
}

// explain returns the error page for a failed request, or else an [*unansweredError]. The errors of net/http have no types.
func explain(err error, r *http.Request, conn *guestConn) error {
	mediaType, _, _ := strings.Cut(r.Header.Get("Content-Type"), "+")
	switch {
	case conn == nil:
		return &unansweredError{error: err}
	case conn.received.Load() >= MaxHeaderBytes:
		return errLargeHeaders
	case conn.received.Load() > 0 || mediaType == "application/grpc":
		return errProtocol
	}
	return &unansweredError{error: err, sent: true}
}

// unansweredError means that no byte of a response has arrived. If sent is false, the request never had a connection.
type unansweredError struct {
	error
	sent bool
}

func (e *unansweredError) Unwrap() error { return e.error }

// forbidReplay keeps net/http from repeating a POST that has an idempotency key, which the service may ignore.
// net/http recognizes only the canonical spelling of these headers.
func forbidReplay(h http.Header) {
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, found := h[name]; found {
			h[strings.ToLower(name)] = values
			delete(h, name)
		}
	}
}

// guestConn counts the bytes of the current response.
type guestConn struct {
	net.Conn
	received atomic.Int64
	// firstRead, unless it is nil, delivers the result of the read that settle has started.
	firstRead chan firstByte
}

func (c *guestConn) Read(p []byte) (n int, err error) {
	if c.firstRead != nil && len(p) > 0 {
		first := <-c.firstRead
		n, err, c.firstRead = copy(p, first.data), first.err, nil
	} else {
		n, err = c.Conn.Read(p)
	}
	c.received.Add(int64(n))
	return n, err
}

func (c *guestConn) CloseWrite() error { return closeWrite(c.Conn) }

type eofConfirmer interface{ ConfirmEOF() error }

// confirmedBody detects a truncated response that has neither a length nor chunks. Such a response ends
// with its connection, so the body fails unless the connection confirms that the service closed it.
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
