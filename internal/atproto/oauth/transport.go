package oauth

import (
	"cmp"
	"io"
	"net/http"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// maxResponse limits a response of an authorization server, in bytes.
const maxResponse = 64 << 10

// transport limits the responses that indigo reads, and records the last status, which indigo's errors contain
// only as text. It is not safe for concurrent use.
type transport struct {
	base   http.RoundTripper
	status int
}

func newTransport(c *http.Client) *transport {
	return &transport{base: cmp.Or[http.RoundTripper](c.Transport, http.DefaultTransport)}
}

func (t *transport) client() *http.Client {
	return &http.Client{Transport: t, CheckRedirect: pdsnet.NoRedirect, Timeout: atproto.DefaultTimeout}
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	t.status = 0
	response, err := t.base.RoundTrip(request)
	if err == nil {
		t.status = response.StatusCode
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(response.Body, maxResponse), response.Body}
	}
	return response, err
}
