package proxy

import (
	"net/http"
	"net/http/httputil"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Route describes how to forward a request.
type Route struct {
	Port int
	// Private forbids shared caches to store the response.
	Private bool
	// AsLocalhost presents the request as a port forward to localhost would.
	AsLocalhost bool
	// Cautious sends the request on a new connection, or on one that has been idle only briefly. That always applies to a
	// request with side effects.
	Cautious bool
	// SettleTime is how long a new connection must stay open before it gets such a request.
	SettleTime time.Duration
	// Observer, if set, learns whether the service answers.
	Observer Observer
}

// Observer learns the result of one request.
type Observer interface {
	// Answered is called when the headers of a response have arrived.
	Answered()
	// Unanswered is called if no byte of a response has arrived. If sent is true, the service may have received
	// the request once. To repeat it, return true. The proxy then writes no error page.
	Unanswered(sent bool) bool
}

// Harmless reports whether a request has no side effects, and can be sent again.
func Harmless(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.ContentLength == 0
}

func (r Route) localhost() string { return "localhost:" + strconv.Itoa(r.Port) }

// presentAsLocalhost replaces the route's origin in a request. It leaves any other origin, so that the
// service can still refuse it.
func (r Route) presentAsLocalhost(pr *httputil.ProxyRequest, origin string) {
	h, local := pr.Out.Header, "http://"+r.localhost()
	pr.Out.Host = r.localhost()
	if h.Get("Origin") == origin {
		h.Set("Origin", local)
	}
	replaceOrigin(h, "Referer", origin, local)
	replaceOrigin(h, "Destination", origin, local) // WebDAV
	// Some services compare Origin with these headers instead of Host.
	for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto"} {
		h.Del(name)
	}
}

// replaceOrigin changes the URL in a header if that URL has the origin from.
func replaceOrigin(h http.Header, name, from, to string) {
	if rest, ok := strings.CutPrefix(h.Get(name), from); ok && (rest == "" || strings.ContainsAny(rest[:1], "/?#")) {
		h.Set(name, to+rest)
	}
}

// browserDirective matches the Cache-Control directives that cannot weaken "private".
var browserDirective = regexp.MustCompile(`^(?i:no-(store|cache|transform)|must-revalidate|immutable|(max-age|stale-while-revalidate|stale-if-error)=\d+)$`)

// forbidSharedCaching lets only the visitor's browser store a response. It also removes the headers
// that CDNs and nginx prefer to Cache-Control.
func forbidSharedCaching(h http.Header) {
	directives := []string{"private"}
	for directive := range strings.SplitSeq(strings.Join(h["Cache-Control"], ","), ",") {
		if directive = strings.TrimSpace(directive); browserDirective.MatchString(directive) {
			directives = append(directives, directive)
		}
	}
	h.Set("Cache-Control", strings.Join(directives, ", "))
	for _, name := range []string{"Surrogate-Control", "Edge-Control", "X-Accel-Expires"} {
		h.Del(name)
	}
	for name := range h {
		if strings.HasSuffix(name, "-Cache-Control") { // RFC 9213
			h.Del(name)
		}
	}
}
