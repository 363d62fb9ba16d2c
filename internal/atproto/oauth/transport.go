package oauth

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// maxResponse limits a response of an authorization server, in bytes.
const maxResponse = 64 << 10

// requestTimeout is long because a refresh cannot be repeated. If the client stops waiting for the
// response, it never receives the new tokens, and the session is lost.
const requestTimeout = time.Minute

var errorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

// transport limits the size of the responses that indigo reads. It also stores the status and the
// error description, which indigo's errors omit. It is not safe for concurrent use.
type transport struct {
	base http.RoundTripper
	// status and description belong to the last response.
	status      int
	description string
}

func newTransport(c *http.Client) *transport {
	return &transport{base: cmp.Or[http.RoundTripper](c.Transport, http.DefaultTransport)}
}

func (t *transport) client() *http.Client {
	return &http.Client{Transport: t, CheckRedirect: pdsnet.NoRedirect, Timeout: requestTimeout}
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	t.status, t.description = 0, ""
	response, err := t.base.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return nil, err
	}
	var refusal struct {
		Error       string `json:"error"`
		Description string `json:"error_description"`
	}
	_ = json.Unmarshal(body, &refusal)                     // the description is optional
	if response.StatusCode >= http.StatusMultipleChoices { // indigo logs the body, which might quote a token
		body = fmt.Appendf(nil, `{"error":%q}`, errorCode.FindString(refusal.Error))
	}
	t.status, t.description, response.Body = response.StatusCode, refusal.Description, io.NopCloser(bytes.NewReader(body))
	return response, nil
}

// maxServerText limits a text that may come from the authorization server, in bytes.
const maxServerText = 300
