package storage

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	dialTimeout = 10 * time.Second
	// stallTimeout ends a connection that transfers nothing, whether it is idle or in use.
	stallTimeout = 30 * time.Second
	// maxDocumentSize limits a response that is not a file, such as one page of a list.
	maxDocumentSize = 4 << 20
	// maxNameLength limits a listed name. It allows for the names of an Infra, a contract and a file.
	maxNameLength = 400
)

func newTransport(c S3Config) http.RoundTripper {
	return boundedTransport{&http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			conn, err := c.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return stallConn{conn}, nil
		},
		TLSClientConfig:        &tls.Config{RootCAs: c.RootCAs, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:    dialTimeout,
		IdleConnTimeout:        stallTimeout / 2,
		MaxIdleConnsPerHost:    MaxConcurrentLoads,
		MaxResponseHeaderBytes: 64 << 10,
		DisableCompression:     true,
	}}
}

// stallConn extends its deadline whenever it starts to read or write.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Write(p)
}

// boundedTransport limits the responses that the S3 client reads to their end. Load limits the content of a file.
type boundedTransport struct{ next http.RoundTripper }

func (t boundedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	succeeded := response.StatusCode < http.StatusMultipleChoices
	if succeeded && request.Header.Get("Range") != "" && response.Header.Get("Last-Modified") != "" {
		return response, nil
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxDocumentSize+1))
	_ = response.Body.Close()
	switch {
	case err != nil:
		return nil, err
	case len(body) > maxDocumentSize:
		return nil, errors.New("the response is too large")
	case succeeded && request.URL.Query().Has("list-type") && !bytes.Contains(body, []byte("<ListBucketResult")):
		// The S3 client would treat any other XML document as an empty list.
		return nil, errors.New("the server does not answer like an S3 server")
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}
