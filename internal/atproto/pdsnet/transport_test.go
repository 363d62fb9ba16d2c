package pdsnet_test

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// Concurrent requests to one server must use at most MaxConns connections, and every request must
// still complete.
func TestConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const requested = pdsnet.MaxConns + 100
		var served atomic.Int64
		answer := make(chan struct{})
		client, dialed := piped(t, func(http.ResponseWriter, *http.Request) {
			served.Add(1)
			<-answer
		})
		var requests errgroup.Group
		for range requested {
			requests.Go(func() error {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://pds.example", http.NoBody)
				if err != nil {
					return err
				}
				resp, err := client.Do(req)
				if err != nil {
					return err
				}
				return resp.Body.Close()
			})
		}
		synctest.Wait() // wait until all requests are blocked
		require.EqualValues(t, pdsnet.MaxConns, dialed.Load())
		require.EqualValues(t, pdsnet.MaxConns, served.Load())
		close(answer)
		require.NoError(t, requests.Wait())
		require.EqualValues(t, requested, served.Load())
	})
}

// TestConnectionsAreReused checks that sequential calls share one connection. Package net/http
// discards a connection unless it becomes idle within 50 ms after the response. A slow machine
// could miss that deadline, so the test uses the fake clock of a synctest bubble.
func TestConnectionsAreReused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client, dialed := piped(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = w.Write([]byte(`{"error":"RepoNotFound","message":""}`))
		})
		c, err := atproto.NewClient(atproto.Config{PDS: "http://pds.example", DID: testDID, HTTP: client})
		require.NoError(t, err)
		for range 20 {
			_, err := c.LatestCommit(t.Context())
			require.ErrorIs(t, err, atproto.ErrRepoNotFound)
		}
		require.EqualValues(t, 1, dialed.Load())
	})
}

// piped returns a client that uses the production transport, but connects to handler through
// in-memory pipes. The second result counts the connections.
func piped(t *testing.T, handler http.HandlerFunc) (client *http.Client, dialed *atomic.Int64) {
	t.Helper()
	l, dialed := pipes{make(chan net.Conn), make(chan struct{})}, &atomic.Int64{}
	s := &http.Server{Handler: handler}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	transport := pdsnet.NewTransport(true)
	t.Cleanup(transport.CloseIdleConnections)
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		dialed.Add(1)
		return l.dial(ctx)
	}
	return &http.Client{Transport: transport}, dialed
}

// pipes is a net.Listener whose connections are in-memory pipes.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (p pipes) dial(ctx context.Context) (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case p.conns <- theirs:
		return ours, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error   { close(p.closed); return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{Net: "pipe"} }
