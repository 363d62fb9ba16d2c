package pdsnet

import (
	"net/http"
	"time"
)

// idleTimeout is shorter than the idle timeouts of common proxies (60 seconds or more) and of the
// reference PDS (90 seconds). Otherwise the remote side could close a connection just as a write is
// sent. The write's outcome would then be unknown.
const idleTimeout = 45 * time.Second

// maxConns limits the concurrent connections to one PDS host. All accounts share this limit. It is
// necessary because the server reads thousands of repositories at once after it starts or loses an
// event stream. The value is high enough that one workspace cannot use all connections.
const maxConns = 256

// NewTransport returns the HTTP transport for PDSes. It reuses connections and sets timeouts for
// establishing them. Unless allowPrivate is true, it rejects private addresses (see NewDialer). It
// uses no proxy, because the address check would then see only the proxy's address.
func NewTransport(allowPrivate bool) *http.Transport {
	return &http.Transport{
		DialContext:            NewDialer(allowPrivate).DialContext,
		ForceAttemptHTTP2:      true,
		MaxIdleConns:           256,
		MaxIdleConnsPerHost:    32,
		MaxConnsPerHost:        maxConns,
		IdleConnTimeout:        idleTimeout,
		TLSHandshakeTimeout:    5 * time.Second,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: 64 << 10,
	}
}

// NewHTTPClient returns an HTTP client that uses NewTransport. It does not follow redirects,
// because a redirected write could be sent twice or to another host. It has no timeout, so set one
// on each request's context.
func NewHTTPClient(allowPrivate bool) *http.Client {
	return &http.Client{Transport: NewTransport(allowPrivate), CheckRedirect: NoRedirect}
}

// NoRedirect is an http.Client.CheckRedirect function that returns a redirect to the caller instead
// of following it.
func NoRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
