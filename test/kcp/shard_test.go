package kcp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

const (
	// kcpHost is kcp's public address. Shards send it as the Host header of the requests that they
	// forward.
	kcpHost = "kcp.example.org:6443"
	// groupPath and infras are paths relative to a workspace.
	groupPath = "/apis/socialweb.computer/v1alpha1"
	infras    = groupPath + "/infras"

	mergePatch = "application/merge-patch+json"
	jsonPatch  = "application/json-patch+json"
	applyPatch = "application/apply-patch+yaml"
	asTable    = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json"
)

// shard simulates a kcp shard. A shard sends all requests over one connection, whichever
// user or workspace they come from. It authenticates with a client certificate. kcp v0.32 removes the
// Authorization, Impersonate-* and X-Remote-* headers from those requests. Later versions name the caller in
// X-Remote-* headers (kcp-dev/kcp#4310), so a test can add them to a request.
type shard struct {
	server string // https://HOST:PORT
	host   string // the Host header, or empty for the server's own address
	http   *http.Client
}

// connect returns a shard that presents the certificate c. If c is nil, the shard presents no
// certificate. A normal TLS client sends its certificate only if the server accepts the
// certificate's issuer. This shard sends c regardless of the issuer.
func (e *env) connect(t testing.TB, c *tls.Certificate) *shard {
	t.Helper()
	serving, err := os.ReadFile(filepath.Join(e.data, "pki", "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(serving)
	if c == nil {
		c = &tls.Certificate{}
	}
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{
			RootCAs: roots, MinVersion: tls.VersionTLS13,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c, nil },
		},
		ForceAttemptHTTP2: true, DisableCompression: true,
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &shard{server: e.dev.Server, host: kcpHost, http: &http.Client{Transport: transport}}
}

// request describes an HTTP request. The tenant type's methods treat the path as relative
// to the workspace. The shard type's methods treat it as absolute.
type request struct {
	method string // the default is GET
	path   string // escaped, with its query
	accept string // the default is application/json
	kind   string // the content type; the default is application/json
	body   any    // a string is sent unchanged, and any other value as JSON
	header http.Header
}

// response is the result of a request.
type response struct {
	status int
	header http.Header
	proto  string
	body   string
	fault  metav1.Status // set if the body is a Status
	// resent is true if the server asked for a retry and the request was sent again. The first
	// attempt may already have taken effect.
	resent bool
}

// sender returns the shard's HTTP client, which does not normalize paths.
func (s *shard) sender() testhttp.Client {
	return testhttp.Client{HTTP: s.http, Server: s.server, Verbatim: true, Edit: func(r *http.Request) {
		if s.host != "" {
			r.Host = s.host
		}
		r.Header.Set("User-Agent", "kubectl/v1.37.2 (linux/amd64) kubernetes/abcdef0")
		if r.Header.Get("Accept-Encoding") == "" {
			r.Header.Set("Accept-Encoding", "gzip")
		}
	}}
}

func (r request) plain() testhttp.Request {
	return testhttp.Request{Method: r.method, Path: r.path, Accept: or(r.accept, testhttp.JSON), Kind: r.kind, Body: r.body, Header: r.header}
}

// do sends a request with an absolute path.
func (s *shard) do(t testing.TB, r request) response {
	t.Helper()
	return s.doCtx(t.Context(), t, r)
}

func (s *shard) doCtx(ctx context.Context, t testing.TB, r request) response {
	t.Helper()
	a, err := s.sender().Do(ctx, r.plain())
	if err != nil {
		t.Fatalf("%s %s: %v", r.method, r.path, err)
	}
	return response{status: a.Status, header: a.Header, proto: a.Proto, body: string(a.Body), fault: a.Fault}
}

// open sends a request and returns the response with its body unread.
func (s *shard) open(ctx context.Context, r request) (*http.Response, error) {
	return s.sender().Open(ctx, r.plain())
}

// or returns its first argument, or its second argument if the first is empty.
func or(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

// proxy is the shard's reverse proxy for one workspace. Typed clients use it as their transport.
type proxy struct {
	*shard
	workspace string
}

// RoundTrip implements http.RoundTripper.
func (p proxy) RoundTrip(r *http.Request) (*http.Response, error) {
	server, err := url.Parse(p.server)
	if err != nil {
		return nil, err
	}
	out := r.Clone(r.Context())
	out.Host = p.host
	out.URL.Scheme, out.URL.Host = server.Scheme, server.Host
	out.URL.Path = prefix + "/clusters/" + p.workspace + r.URL.Path
	out.URL.RawPath = ""
	out.Header.Del("Authorization")
	return p.http.Transport.RoundTrip(out)
}

// decode parses the JSON body of a successful response.
func decode[T any](t testing.TB, body string) T {
	t.Helper()
	return testhttp.Decode[T](t, body)
}

// encode returns v as JSON.
func encode(t testing.TB, v any) string {
	t.Helper()
	return testhttp.Encode(t, v)
}

// later reports whether the server asked the client to retry later.
func (a response) later() bool {
	return a.fault.Details != nil && a.fault.Details.RetryAfterSeconds > 0
}

// err returns nil if the request succeeded.
func (a response) err() error {
	if a.status < http.StatusMultipleChoices {
		return nil
	}
	return fmt.Errorf("%d %s", a.status, a.body)
}
