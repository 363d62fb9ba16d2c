// Package proxy forwards HTTP requests to the ports of one guest, and treats the guest's responses as
// untrusted. The gateway and the console both use it, so it does not depend on Kubernetes.
package proxy

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strconv"
	"sync"
	"time"
)

const (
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

// Proxy forwards requests to one guest. It is safe for concurrent use.
type Proxy struct {
	// StallTimeout is the time for which a visitor may pause an upload. Set it before the first request.
	StallTimeout time.Duration
	// CookieDomains lists the domains for which the guest may set cookies. Set it before the first request.
	CookieDomains CookieDomains

	trusted Trusted
	pools   pools
}

// New returns a Proxy that calls dial to connect to a port of the guest. If dial's error wraps an
// [*Error], the visitor gets that response. Otherwise the visitor gets ErrBadGateway.
func New(dial func(ctx context.Context, port int) (net.Conn, error), trusted Trusted) *Proxy {
	return &Proxy{StallTimeout: DefaultStallTimeout, trusted: trusted, pools: newPools(dial)}
}

// Close closes the idle connections to the guest's ports.
func (p *Proxy) Close() {
	p.pools.lasting.closeIdle()
	p.pools.brief.closeIdle()
}

// Serve forwards a request to a port. Canceling the request's context closes the stream, even if the
// visitor has stopped reading. If the context's cause is an [*Error] and the guest has not answered
// yet, the visitor gets that response.
func (p *Proxy) Serve(w http.ResponseWriter, r *http.Request, port int) {
	p.ServeRoute(w, r, Route{Port: port})
}

// ServeRoute is like Serve, and applies the options of a route.
func (p *Proxy) ServeRoute(w http.ResponseWriter, r *http.Request, route Route) {
	if r.Method == http.MethodConnect {
		errMethod.ServeHTTP(w, r)
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	r = r.WithContext(ctx)
	controller := http.NewResponseController(w)
	body, repeats := &upload{timeout: p.StallTimeout, cancel: cancel}, false
	if r.ContentLength != 0 {
		body.begin(r, controller)
		defer func() {
			if !repeats {
				body.end(controller)
			}
		}()
	}
	// A canceled context does not interrupt a read from the visitor or a write to the visitor, but
	// a deadline does. The write deadline leaves time for an error page.
	interrupted := make(chan struct{})
	stop := context.AfterFunc(r.Context(), func() {
		defer close(interrupted)
		_ = controller.SetReadDeadline(time.Now())
		_ = controller.SetWriteDeadline(time.Now().Add(time.Second))
	})
	defer func() {
		if !stop() {
			<-interrupted
			if r.ProtoMajor == 1 {
				panic(http.ErrAbortHandler) // the connection cannot be reused
			}
		}
	}()
	w.Header()["Content-Type"] = nil // net/http must not guess a type
	(&httputil.ReverseProxy{
		Transport: transport{p.pools, route}, FlushInterval: flushInterval, BufferPool: buffers{}, ErrorLog: discard,
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme, pr.Out.URL.Host = "http", net.JoinHostPort("guest", strconv.Itoa(route.Port))
			pr.Out.URL.RawQuery = pr.In.URL.RawQuery // ReverseProxy drops parameters that it cannot parse
			pr.Out.URL.RawPath = invalidInPath.ReplaceAllStringFunc(pr.In.URL.RawPath, url.PathEscape)
			pr.Out.Trailer = pr.In.Trailer // the values arrive after ReverseProxy has copied the map
			removeCredentials(pr.Out.Header)
			p.trusted.setForwarded(pr)
			p.trusted.setRealIP(pr.Out.Header)
			if route.AsLocalhost {
				route.presentAsLocalhost(pr, p.trusted.origin(r))
			}
		},
		ModifyResponse: func(response *http.Response) error {
			if route.Observer != nil {
				route.Observer.Answered()
			}
			filterCookies(response.Header, p.CookieDomains)
			if route.Private {
				forbidSharedCaching(response.Header)
			}
			if route.AsLocalhost {
				replaceOrigin(response.Header, "Location", "http://"+route.localhost(), p.trusted.origin(r))
			}
			if s, isStream := ctx.Value(streamKey{}).(*stream); isStream {
				s.expect(response)
			} else if body.unfinished.Load() {
				response.Header.Set("Connection", "close") // the rest of the body must never be read as a request
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			page := ErrBadGateway
			explained := errors.As(errors.Join(context.Cause(ctx), err), &page)
			if silence, ok := errors.AsType[*unansweredError](err); ok && !explained && ctx.Err() == nil && route.Observer != nil {
				repeats = route.Observer.Unanswered(silence.sent)
			}
			if !repeats {
				page.ServeHTTP(w, r)
			}
		},
	}).ServeHTTP(w, r)
}

// invalidInPath matches the characters that make net/url encode a whole path again, which turns an
// escaped slash into a separator.
var invalidInPath = regexp.MustCompile(`[^\w.~!$&'()*+,;=:@\[\]%/-]`)

// buffers reuses the buffers that copy response bodies.
type buffers struct{}

type buffer = [128 << 10]byte

var bufferPool = sync.Pool{New: func() any { return new(buffer) }}

func (buffers) Get() []byte  { return bufferPool.Get().(*buffer)[:] }
func (buffers) Put(b []byte) { bufferPool.Put((*buffer)(b)) }
