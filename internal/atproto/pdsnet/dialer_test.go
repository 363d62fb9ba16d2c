package pdsnet_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// The dialer must refuse to connect to a private address. It must also refuse if the address is
// hidden behind a host name or has an unusual spelling.
func TestPrivateAddressesAreRefused(t *testing.T) {
	var reached bool
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached = true }))
	defer s.Close()
	port := s.URL[strings.LastIndexByte(s.URL, ':'):]
	for _, host := range []string{"127.0.0.1", "localhost", "[::ffff:127.0.0.1]", "0.0.0.0", "[::]"} {
		h := pdsnet.NewHTTPClient(false)
		c, err := atproto.NewClient(atproto.Config{PDS: "http://" + host + port, DID: testDID, Auth: token{}, HTTP: h})
		if err != nil {
			t.Fatal(err)
		}
		key := atproto.Key{Collection: "computer.socialweb.infra", RKey: "a"}
		_, written := c.PutRecord(t.Context(), key, map[string]any{"$type": key.Collection}, atproto.Swap{})
		_, read := c.LatestCommit(t.Context())
		for _, err := range []error{written, read} {
			if !errors.Is(err, pdsnet.ErrAddressRefused) || !errors.Is(err, atproto.ErrUnavailable) {
				t.Errorf("%s: got %v, want ErrAddressRefused and ErrUnavailable", host, err)
			}
		}
		h.CloseIdleConnections()
	}
	if reached {
		t.Error("a private address was reached")
	}
	h := pdsnet.NewHTTPClient(true)
	defer h.CloseIdleConnections()
	resp, err := h.Get(s.URL)
	if err != nil || !reached {
		t.Fatalf("with private addresses allowed: got %v, want the request to reach the server", err)
	}
	_ = resp.Body.Close()
}

const testDID = "did:plc:test"

// token is an Auth with a fixed token, so it requires no login.
type token struct{}

func (token) Authorize(_ context.Context, req *http.Request) (uint64, error) {
	req.Header.Set("Authorization", "Bearer token")
	return 1, nil
}

func (token) Renew(context.Context, uint64) error { return atproto.ErrUnauthorized }
