package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// poolSize limits the idle connections of each pool, and the concurrent attempts of a Proxy to connect.
	poolSize = 128
	// briefIdleTimeout is well below the idle timeout of any usual server, even with the round trip to a distant guest.
	briefIdleTimeout = time.Second / 4
)

var errReplay = errors.New("the request may have been delivered")

// pools has the connections to a guest. If a service closes an idle connection while a request is on its way, that looks
// like a crash. The requests that cannot be repeated therefore have a pool whose connections are idle only briefly.
type pools struct{ lasting, brief *pool }

// attempt is one delivery of a request. The request's context contains it.
type attempt struct {
	// done belongs to the request's context, from which net/http detaches a dial.
	done       <-chan struct{}
	settleTime time.Duration
	// conn is nil until the request has a connection.
	conn *guestConn
}

type attemptKey struct{}

func newPools(dial func(context.Context, int) (net.Conn, error)) pools {
	dialing := make(chan struct{}, poolSize)
	connect := func(ctx context.Context, _, address string) (net.Conn, error) {
		a := ctx.Value(attemptKey{}).(*attempt)
		_, number, _ := net.SplitHostPort(address) // the Proxy builds the address
		port, _ := strconv.Atoi(number)
		ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
		defer cancel()
		select {
		case dialing <- struct{}{}:
			defer func() { <-dialing }()
		case <-a.done:
			return nil, context.Canceled
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		conn, err := dial(ctx, port)
		if err != nil {
			return nil, err
		}
		return settle(conn, a.settleTime)
	}
	newPool := func(idle time.Duration) *pool {
		return &pool{arriving: map[*attempt]bool{}, transport: &http.Transport{
			DialContext: connect, Proxy: forbidReplay, DisableCompression: true, MaxResponseHeaderBytes: MaxHeaderBytes,
			IdleConnTimeout: idle, MaxIdleConns: poolSize, MaxIdleConnsPerHost: poolSize,
		}}
	}
	return pools{newPool(idleTimeout), newPool(briefIdleTimeout)}
}

// forbidReplay keeps net/http from repeating a request on each idle connection in turn. It has no option for that, but it
// asks for a proxy before each of its attempts.
func forbidReplay(r *http.Request) (*url.URL, error) {
	if r.Context().Value(attemptKey{}).(*attempt).conn != nil {
		return nil, errReplay
	}
	return nil, nil
}

// transport sends the request of a route to a guest.
type transport struct {
	pools
	route Route
}

// RoundTrip delivers a request at most once. Without an Observer, it repeats a harmless request once.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !t.route.Cautious && Harmless(r) {
		response, err := deliver(t.lasting, r, 0)
		if silence, ok := errors.AsType[*unansweredError](err); !ok || !silence.sent || t.route.Observer != nil {
			return response, err
		}
	}
	// A service with few threads accepts no new connection while the idle ones are open.
	defer time.AfterFunc(briefIdleTimeout, t.lasting.closeIdle).Stop()
	return deliver(t.brief, r, t.route.SettleTime)
}

// deliver drops informational (1xx) responses. ReverseProxy would forward any number of them, and
// would not filter their headers.
func deliver(p *pool, r *http.Request, settleTime time.Duration) (*http.Response, error) {
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
		trace.Got1xxResponse = nil
	}
	a := &attempt{done: r.Context().Done(), settleTime: settleTime}
	response, err := p.roundTrip(r.WithContext(context.WithValue(r.Context(), attemptKey{}, a)), a)
	if err != nil {
		return nil, explain(err, r, a.conn)
	}
	unframed := response.ContentLength < 0 && len(response.TransferEncoding) == 0 && response.Body != http.NoBody
	if confirmer, ok := a.conn.Conn.(eofConfirmer); ok && unframed {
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

// guestConn counts the bytes of the current response.
type guestConn struct {
	net.Conn
	received atomic.Int64
	// turn has an element while a request waits for its response.
	turn chan struct{}
	// setArriving is nil unless a request waits for its response.
	setArriving atomic.Pointer[func(bool)]
	// firstRead, unless it is nil, delivers the result of the read that settle has started.
	firstRead chan firstByte
}

func (c *guestConn) reportArriving(arriving bool) {
	if set := c.setArriving.Load(); set != nil {
		(*set)(arriving)
	}
}

func (c *guestConn) Read(p []byte) (n int, err error) {
	c.reportArriving(false)
	defer c.reportArriving(true)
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
