package atproto

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const testDID = "did:plc:test"

// start is the initial time of the fake clocks.
var start = time.Unix(1_800_000_000, 0)

var testKey = Key{Collection: "computer.socialweb.infra", RKey: "a"}

// fakePDS routes XRPC calls to handlers by method name, and counts the calls.
type fakePDS struct {
	*httptest.Server

	mu       sync.Mutex
	handlers map[string]http.HandlerFunc
	calls    map[string]int
}

func newFakePDS(t testing.TB) *fakePDS {
	t.Helper()
	f := &fakePDS{handlers: map[string]http.HandlerFunc{}, calls: map[string]int{}}
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		method := strings.TrimPrefix(r.URL.Path, "/xrpc/")
		f.mu.Lock()
		f.calls[method]++
		h := f.handlers[method]
		f.mu.Unlock()
		if h == nil {
			reply(w, http.StatusNotImplemented, map[string]any{"error": "MethodNotImplemented"})
			return
		}
		h(w, r)
	}))
	t.Cleanup(f.Close)
	return f
}

func (f *fakePDS) on(method string, h http.HandlerFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handlers[method] = h
}

// respond sets a fixed response for a method.
func (f *fakePDS) respond(method string, status int, body any) {
	f.on(method, func(w http.ResponseWriter, _ *http.Request) { reply(w, status, body) })
}

func (f *fakePDS) count(method string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[method]
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}

func xrpcError(name, message string) map[string]any {
	return map[string]any{"error": name, "message": message}
}

// config returns a client configuration for this fake PDS. The timeouts are long enough for an
// overloaded test machine.
func (f *fakePDS) config(t testing.TB) Config {
	t.Helper()
	transport := pdsnet.NewTransport(true)
	transport.DialContext = new(net.Dialer).DialContext
	t.Cleanup(transport.CloseIdleConnections)
	return Config{PDS: f.URL, DID: testDID, HTTP: &http.Client{Transport: transport, CheckRedirect: pdsnet.NoRedirect}, Keys: noKeys{}, Timeout: testwait.Timeout}
}

func (f *fakePDS) client(t testing.TB, change func(*Config)) *Client {
	t.Helper()
	cfg := f.config(t)
	cfg.Auth = staticAuth("token")
	if change != nil {
		change(&cfg)
	}
	c, err := NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// staticAuth is an Auth with a fixed token that cannot be renewed.
type staticAuth string

func (s staticAuth) Authorize(_ context.Context, req *http.Request) (uint64, error) {
	req.Header.Set("Authorization", "Bearer "+string(s))
	return 1, nil
}

func (s staticAuth) Renew(context.Context, uint64) error { return ErrUnauthorized }

// noKeys is a KeyResolver that always fails.
type noKeys struct{}

func (noKeys) SigningKey(context.Context, string, bool) (atcrypto.PublicKey, error) {
	return nil, ErrUnavailable
}

// oneKey is a KeyResolver that returns the same key for every account.
type oneKey struct{ atcrypto.PublicKey }

func (k oneKey) SigningKey(context.Context, string, bool) (atcrypto.PublicKey, error) {
	return k.PublicKey, nil
}

func testValue(description string) map[string]any {
	return map[string]any{"$type": testKey.Collection, "description": description}
}
