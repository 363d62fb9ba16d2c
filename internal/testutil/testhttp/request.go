// Package testhttp lets tests send plain HTTP requests to an API server. It also reads watch
// streams. Unlike client-go, it does not throttle or retry, and it returns responses unchanged.
package testhttp

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// JSON is the default content type of a request body.
const JSON = "application/json"

// Client sends requests to one server.
type Client struct {
	// HTTP is the client that sends the requests.
	HTTP *http.Client
	// Server is the base URL, such as https://HOST:PORT. It may include a path.
	Server string
	// Verbatim sends paths exactly as written, without parsing or cleaning them.
	Verbatim bool
	// Edit, if set, modifies each request just before it is sent.
	Edit func(*http.Request)
}

// Request describes an HTTP request.
type Request struct {
	// Method defaults to GET.
	Method string
	// Path is the escaped path, including the query.
	Path string
	// Accept, if set, overrides the Accept header in Header.
	Accept string
	// Kind is the content type of the body. If it is empty, the Content-Type in Header is used, or
	// JSON if Header has none. Kind is ignored if there is no body.
	Kind string
	// Body is sent unchanged if it is a string or a []byte, and as JSON otherwise. If it is nil or
	// a nil []byte, the request has no body.
	Body any
	// Header contains additional headers.
	Header http.Header
}

// String returns the method and the path.
func (r Request) String() string { return r.method() + " " + r.Path }

func (r Request) method() string {
	if r.Method == "" {
		return http.MethodGet
	}
	return r.Method
}

// body returns the request's body, or nil if it has none.
func (r Request) body() (io.Reader, error) {
	switch b := r.Body.(type) {
	case nil:
		return nil, nil //nolint:nilnil // there is no body
	case string:
		return strings.NewReader(b), nil
	case []byte:
		if b == nil {
			return nil, nil //nolint:nilnil // there is no body
		}
		return bytes.NewReader(b), nil
	}
	b, err := json.Marshal(r.Body)
	return bytes.NewReader(b), err
}

// Headers parses lines of the form "Name: value". A repeated name adds a value.
func Headers(lines ...string) http.Header {
	out := http.Header{}
	for _, l := range lines {
		name, value, _ := strings.Cut(l, ": ")
		out.Add(name, value)
	}
	return out
}

// Open sends a request and returns the response with its body unread. The caller must close the
// body.
func (c Client) Open(ctx context.Context, r Request) (*http.Response, error) {
	body, err := r.body()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}
	target := c.Server
	if !c.Verbatim {
		target += r.Path
	}
	req, err := http.NewRequestWithContext(ctx, r.method(), target, body)
	if err != nil {
		return nil, err
	}
	if c.Verbatim {
		path, query, _ := strings.Cut(r.Path, "?")
		req.URL = &url.URL{Scheme: req.URL.Scheme, Host: req.URL.Host, Opaque: path, RawQuery: query}
	}
	for name, values := range r.Header {
		req.Header[name] = values
	}
	if r.Accept != "" {
		req.Header.Set("Accept", r.Accept)
	}
	if body != nil {
		switch _, given := req.Header["Content-Type"]; {
		case r.Kind != "":
			req.Header.Set("Content-Type", r.Kind)
		case !given:
			req.Header.Set("Content-Type", JSON)
		}
	}
	if c.Edit != nil {
		c.Edit(req)
	}
	return c.HTTP.Do(req)
}

// Do sends a request and reads the whole response. It returns only transport errors. Use
// Answer.Want to check the status code.
func (c Client) Do(ctx context.Context, r Request) (Answer, error) {
	resp, err := c.Open(ctx, r)
	if err != nil {
		return Answer{}, err
	}
	return Read(resp)
}

// Get sends a GET request for a URL.
func Get(ctx context.Context, client *http.Client, url string) (Answer, error) {
	return Client{HTTP: client, Server: url}.Do(ctx, Request{})
}

// GetOK sends a GET request for a URL and returns the body. It returns an error unless the status
// is 200.
func GetOK(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	a, err := Get(ctx, client, url)
	if err == nil {
		err = a.Want(http.StatusOK)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", url, err)
	}
	return a.Body, err
}
