package api

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

const (
	groupPath = "/apis/socialweb.computer/v1alpha1"
	infras    = groupPath + "/infras"
)

// request is a plain HTTP request to the API server. Unlike client-go, server.do never retries it.
type request struct {
	method string // The default is GET.
	path   string
	accept string // The default is application/json.
	kind   string // The content type. The default is application/json.
	body   any    // A string is sent unchanged, and any other value as JSON.
	header http.Header
}

// response is the result of a request. err is set only for transport errors.
type response struct {
	status  int
	header  http.Header
	body    string
	failure metav1.Status // set if the body is an error Status
	err     error
}

func (s *server) do(t testing.TB, r request) response {
	t.Helper()
	return s.doCtx(t.Context(), r)
}

func (s *server) doCtx(ctx context.Context, r request) response {
	a, err := s.sender().Do(ctx, r.plain())
	return response{a.Status, a.Header, string(a.Body), a.Fault, err}
}

// open returns the response with its body unread.
func (s *server) open(ctx context.Context, r request) (*http.Response, error) {
	return s.sender().Open(ctx, r.plain())
}

func (s *server) sender() testhttp.Client {
	return testhttp.Client{HTTP: s.http, Server: s.config.Host}
}

func (r request) plain() testhttp.Request {
	accept := r.accept
	if accept == "" {
		accept = testhttp.JSON
	}
	return testhttp.Request{Method: r.method, Path: r.path, Accept: accept, Kind: r.kind, Body: r.body, Header: r.header}
}

const (
	mergePatch = "application/merge-patch+json"
	applyPatch = "application/apply-patch+yaml"
)

// send is like do(), but retries as client-go does if the response has a Retry-After header. The
// server sets that header if the PDS is slow. If the result "resent" is true, an earlier attempt
// may already have taken effect.
func (s *server) send(t testing.TB, r request) (a response, resent bool) {
	t.Helper()
	tries := 0
	waitFor(t, "a response without Retry-After", func() error {
		tries++
		if a = s.do(t, r); a.failure.Details != nil && a.failure.Details.RetryAfterSeconds > 0 {
			return fmt.Errorf("%d %s", a.status, a.body)
		}
		return nil
	})
	return a, tries > 1
}

// must is like send(), but fails the test unless the request succeeds. It accepts 404 for a retried
// deletion, because the earlier attempt may have deleted the object.
func (s *server) must(t testing.TB, r request) response {
	t.Helper()
	a, resent := s.send(t, r)
	done := resent && r.method == http.MethodDelete && a.status == http.StatusNotFound
	if a.err != nil || a.status >= 300 && !done {
		t.Fatalf("%s %s: %d %s %v", r.method, r.path, a.status, a.body, a.err)
	}
	return a
}

// decode parses a JSON body, which must not be an error Status.
func decode[T any](t testing.TB, body string) T {
	t.Helper()
	return testhttp.Decode[T](t, body)
}

// encode returns v as JSON.
func encode(t testing.TB, v any) string {
	t.Helper()
	return testhttp.Encode(t, v)
}
