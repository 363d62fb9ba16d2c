//go:build e2e

package gateway

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testcaddy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var seeds = flag.Uint64("caddy.seeds", 1000, "the number of random requests that TestSameAsCaddyAlone compares")

// exchange contains what the service and the visitor have received.
type exchange struct {
	Method, Host, URI string
	Request, Response message
	Status, Hints     int
}

type message struct {
	Header, Trailer http.Header
	Body            string
}

// differences lists the intended differences in the words of docs/names.md. Each function changes an
// exchange behind Caddy alone into the expected one.
var differences = []struct {
	text  string
	apply func(*exchange)
}{
	{"The service never receives a link's token, and cannot set the gateway's cookie.", func(e *exchange) {
		e.Request.Header.Del("X-Infra-Token")
		erase(e.Request.Header, "Cookie", `(^|; )__Host-infra=.*`)
		erase(e.Response.Header, "Set-Cookie", `^__Host-infra=.*`)
	}},
	{"A cookie loses its `Domain` attribute, so it applies only to the route's name, unless you [list that domain](#single-sign-on).", func(e *exchange) {
		erase(e.Response.Header, "Set-Cookie", `(?i); ?domain=[^;]*`)
	}},
	{"`X-Forwarded-For` also lists the proxy, and `X-Real-IP` is the visitor's address. `Forwarded` and forwarding headers with underscores are removed, because a visitor can forge them.", func(e *exchange) {
		e.Request.Header["X-Forwarded-For"][0] += ", 127.0.0.1"
		e.Request.Header.Set("X-Real-IP", "127.0.0.1")
		for _, name := range []string{"Forwarded", "X_Forwarded_For"} {
			e.Request.Header.Del(name)
		}
	}},
	{"A private route's responses have `Cache-Control: private`, and lose the directives and headers for shared caches.", func(e *exchange) {
		if h := e.Response.Header; e.Host == host {
			h.Del("CDN-Cache-Control")
			erase(h, "Cache-Control", `public, |, s-maxage=\d+`)
			h.Set("Cache-Control", strings.Join(append([]string{"private"}, h["Cache-Control"]...), ", "))
		}
	}},
	{"Informational responses, such as 103 Early Hints, are dropped.", func(e *exchange) { e.Hints = 0 }},
}

// erase removes a pattern from a header's values, and then removes the empty values.
func erase(h http.Header, name, pattern string) {
	values := h[name]
	h.Del(name)
	for _, value := range values {
		if value = regexp.MustCompile(pattern).ReplaceAllString(value, ""); value != "" {
			h.Add(name, value)
		}
	}
}

// Each seed gives a request and a response, which pass through Caddy alone, and through Caddy and the gateway.
func TestSameAsCaddyAlone(t *testing.T) {
	w := start(t, "127.0.0.1")
	received := make(chan exchange, 1)
	service := httptest.NewServer(randomService(received))
	t.Cleanup(service.Close)
	w.editInfra(func(i *v1alpha1.Infra) {
		port := int32(service.Listener.Addr().(*net.TCPAddr).Port)
		i.Spec.Routes[0].Port = port
		i.Spec.Routes = append(i.Spec.Routes, v1alpha1.Route{Host: "www.example.net", Contract: "front", Port: port, Access: v1alpha1.RoutePublic})
	})
	w.await(200, root+".infra/ask?domain=www.example.net")
	alone, both := testcaddy.Start(t, service.Listener.Addr().String()), testcaddy.Start(t, w.address)
	observed := map[string]bool{}
	for _, http2 := range []bool{false, true} {
		direct, routed := alone.Transport(t, http2), both.Transport(t, http2)
		for seed := range *seeds {
			want := sendRandom(t, direct, seed, http2, received)
			for _, d := range differences {
				before := fmt.Sprint(want)
				d.apply(&want)
				observed[d.text] = observed[d.text] || fmt.Sprint(want) != before
			}
			require.Equal(t, want, sendRandom(t, routed, seed, http2, received), "seed %d, HTTP/2 %t: %s, status %d", seed, http2, want.Method, want.Status)
		}
	}
	manual, err := os.ReadFile("../../docs/names.md")
	require.NoError(t, err)
	var list []string
	for _, d := range differences {
		assert.True(t, observed[d.text], "no request shows this difference: %s", d.text)
		list = append(list, "- "+d.text)
	}
	require.Contains(t, string(manual), "\n\n"+strings.Join(list, "\n")+"\n\n")
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func some(r *rand.Rand, from ...string) []string {
	r.Shuffle(len(from), func(i, j int) { from[i], from[j] = from[j], from[i] })
	return from[:r.IntN(min(len(from), 8)+1)]
}

func someHeaders(r *rand.Rand, lines ...string) http.Header {
	h := http.Header{}
	for _, line := range some(r, append(lines, "X-Empty: ", "X-Twice: 1", "X-Twice: 2, 3", "X_Under: é", "X-Long: "+strings.Repeat("x", 20_000))...) {
		name, value, _ := strings.Cut(line, ": ")
		h.Add(name, value)
	}
	return h
}

func someBytes(r *rand.Rand) []byte {
	data := make([]byte, 1+r.IntN(pick(r, 1, 100, 5000, 5000, 600_000)))
	_, _ = rand.NewChaCha8([32]byte{byte(r.Int())}).Read(data)
	return data
}

func digest(body io.Reader) string {
	hash := sha256.New()
	n, err := io.Copy(hash, body)
	return fmt.Sprintf("%d bytes, hash %x, error %v", n, hash.Sum(nil), err)
}

func randomRequest(seed uint64, http2 bool) *http.Request {
	r := rand.New(rand.NewPCG(seed, 1))
	method := pick(r, "GET", "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND", "query")
	request, _ := http.NewRequest(method, "https://"+pick(r, host, "www.example.net"), http.NoBody)
	request.URL.Opaque = "/p" + strings.Join(some(r, "/", "//", "/..", "/.", "%2F", "%2f", "%25", "%20", "%00", "%FF", "|", "é", ";v=1", "[0]", "@:", "+", "(*)", "^"), "")
	request.URL.RawQuery, request.URL.ForceQuery = strings.Join(some(r, "a=1", "&", "&a=2", ";", "%zz", "%26", "+", "?", "|", "token=1"), ""), pick(r, true, false)
	request.Header = someHeaders(r, "Accept-Encoding: gzip, br", "Authorization: "+pick(r, "Bearer abc", "Basic bWU6b3du"), "Range: bytes=1-", `If-None-Match: W/"1"`,
		"Origin: https://"+request.Host, "Referer: https://example.org/", "User-Agent: ", "Te: trailers", "Pragma: no-cache", "Content-Type: application/x-www-form-urlencoded",
		"Forwarded: for=192.0.2.1", "X-Real-IP: 192.0.2.1", "X-Forwarded-For: 192.0.2.1", "X_Forwarded_For: 192.0.2.1", "X-Forwarded-Prefix: /p")
	request.Header.Set("Seed", fmt.Sprint(seed))
	cookies := some(r, "a=1", "a=2", `json={"b":[1, 2]}`, "bare", `q="x y"`, "é=ü", "empty=")
	if pick(r, true, false) {
		request.Header.Set("X-Infra-Token", token)
	} else {
		cookies = append(cookies, "__Host-infra="+token)
	}
	if len(cookies) > 0 {
		request.Header.Set("Cookie", strings.Join(cookies, "; "))
	}
	if method != http.MethodHead && pick(r, true, false) {
		body := someBytes(r)
		request.Body, request.ContentLength = io.NopCloser(bytes.NewReader(body)), pick(r, -1, int64(len(body)))
		// Over HTTP/1.1, Caddy closes a request's body when the response starts. If its last read of a body with a
		// length comes later, it drops its upstream connection. The requests over HTTP/2 bring such bodies to the gateway.
		if !http2 {
			request.ContentLength = -1
		}
		if request.ContentLength < 0 {
			request.Trailer = pick(r, nil, http.Header{"Sum": {"abc"}})
		}
	}
	return request
}

func sendRandom(t *testing.T, via http.RoundTripper, seed uint64, http2 bool, received chan exchange) exchange {
	hints := 0
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(int, textproto.MIMEHeader) error {
		hints++
		return nil
	}})
	response, err := via.RoundTrip(randomRequest(seed, http2).WithContext(ctx))
	require.NoError(t, err, "seed %d", seed)
	body := digest(response.Body)
	require.NoError(t, response.Body.Close())
	require.Len(t, received, 1, "seed %d: the request got %s without reaching the service", seed, response.Status)
	e := <-received
	e.Status, e.Hints, e.Response = response.StatusCode, hints, message{response.Header, response.Trailer, body}
	if hints > 0 { // Caddy adds this header only to the first response.
		e.Response.Header.Set("Server", "Caddy")
	}
	return e
}

func randomService(received chan<- exchange) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		sum := digest(request.Body)
		received <- exchange{Method: request.Method, Host: request.Host, URI: request.RequestURI, Request: message{request.Header.Clone(), request.Trailer, sum}}
		seed, _ := strconv.ParseUint(request.Header.Get("Seed"), 10, 64)
		r, h := rand.New(rand.NewPCG(seed, 2)), w.Header()
		if r.IntN(10) == 0 {
			w.WriteHeader(http.StatusEarlyHints)
		}
		maps.Copy(h, someHeaders(r, "Set-Cookie: a=1; Path=/; HttpOnly", "Set-Cookie: b=2; Domain="+request.Host+"; Secure", `Set-Cookie: c={"d": 1};domain=.example.net`,
			"Set-Cookie: __Host-infra=1", "Cache-Control: public, max-age=60, s-maxage=600", "Cache-Control: no-cache", "CDN-Cache-Control: max-age=600", `ETag: "1"`,
			"Location: http://localhost/a%2Fb", "Content-Encoding: br", "Vary: Cookie", `WWW-Authenticate: Basic realm="own"`, "Connection: close"))
		h.Set("Date", "Thu, 01 Jan 2026 00:00:00 GMT")
		h.Set("Content-Type", pick(r, "text/html", "text/event-stream", "application/octet-stream"))
		body, framing := someBytes(r), pick(r, "length", "chunks", "trailer", "unannounced trailer", "close")
		switch framing {
		case "length":
			h.Set("Content-Length", strconv.Itoa(len(body)))
		case "trailer":
			h.Set("Trailer", "Sum")
			defer h.Set("Sum", "abc")
		case "unannounced trailer":
			defer h.Set(http.TrailerPrefix+"Sum", "abc")
		case "close":
			h.Set("Transfer-Encoding", "identity")
		}
		w.WriteHeader(pick(r, 200, 200, 200, 201, 204, 206, 207, 302, 304, 401, 404, 500, 503, 599))
		for part := range slices.Chunk(body, 50_000) {
			_, _ = w.Write(part) // some responses allow no body
			w.(http.Flusher).Flush()
		}
	}
}
