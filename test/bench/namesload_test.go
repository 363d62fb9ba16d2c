package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/testutil/testcaddy"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	pageResources, resourceBytes, idleSockets = 1000, 8 << 10, 2000
	// http2Streams is the number of concurrent requests that Caddy allows on one connection.
	http2Streams = 250
)

// page starts Caddy in front of the entrance. The side loads all resources of a page, and fails if one does.
func (e entrance) page(b *testing.B) measure.Side {
	b.Helper()
	transport := testcaddy.Start(b, fmt.Sprint("127.0.0.1:", e)).Transport(b, true)
	resource := func() error { return fetch(b.Context(), transport, resourceBytes, 2) }
	require.NoError(b, resource()) // The resources share this request's connection.
	return measure.Timed(func(context.Context, int) error {
		var resources errgroup.Group
		resources.SetLimit(http2Streams)
		for range pageResources {
			resources.Go(resource)
		}
		return resources.Wait()
	})
}

// echoOnce serves a WebSocket until it has returned one message.
func echoOnce(w http.ResponseWriter, r *http.Request) {
	conn, err := new(websocket.Upgrader).Upgrade(w, r, nil)
	if err != nil {
		return
	}
	if kind, message, err := conn.ReadMessage(); err == nil {
		_ = conn.WriteMessage(kind, message) // the client checks the answer
	}
	_ = conn.Close()
}

// openSockets opens idle WebSockets. The returned function checks that each still works, and closes it.
func (e entrance) openSockets(b *testing.B) (stop func()) {
	b.Helper()
	var sockets []*websocket.Conn
	for range idleSockets {
		conn, response, err := new(websocket.Dialer).Dial(fmt.Sprint("ws://127.0.0.1:", e), http.Header{"Host": {routedHost}, "X-Infra-Token": {routeToken}})
		require.NoError(b, err)
		require.NoError(b, response.Body.Close())
		sockets = append(sockets, conn)
	}
	return func() {
		for _, conn := range sockets {
			require.NoError(b, conn.WriteMessage(websocket.TextMessage, []byte("open")))
			_, _, err := conn.ReadMessage()
			require.NoError(b, errors.Join(err, conn.Close()))
		}
	}
}

// fetch reads a whole response over HTTPS, and checks its size and the major version of HTTP.
func fetch(ctx context.Context, transport *http.Transport, size, version int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint("https://", routedHost, "/", size), http.NoBody)
	if err != nil {
		return err
	}
	request.Header.Set("X-Infra-Token", routeToken)
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	n, err := io.Copy(io.Discard, response.Body)
	if err == nil && (response.ProtoMajor != version || n != int64(size)) {
		err = fmt.Errorf("got %s %s with %d bytes, want HTTP/%d with %d bytes", response.Proto, response.Status, n, version, size)
	}
	return errors.Join(err, response.Body.Close())
}
