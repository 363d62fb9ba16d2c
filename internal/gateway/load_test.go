package gateway

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func (w *world) awaitLasting(want int) {
	w.Helper()
	w.eventually(func(c *assert.CollectT) {
		w.gateway.mu.Lock()
		defer w.gateway.mu.Unlock()
		got := 0
		for _, guest := range w.gateway.guests {
			got += guest.site(host).lasting.Len()
		}
		assert.Equal(c, want, got)
	})
}

func TestRequestsWaitInABoundedQueue(t *testing.T) {
	w := startWith(t, func(g *Gateway) { g.limits.MaxRequests, g.limits.RouteConcurrency, g.turnLength = 200, 1, time.Hour })
	first := w.send(root+"events", header)
	w.read(first)
	var queued []net.Conn
	for range 199 {
		queued = append(queued, w.send(root, header))
	}
	w.awaitStreams(200)
	require.Equal(t, "/events", w.seen.Load().URL.Path, "a request skipped the queue")
	w.get(503, "POST "+host+"/", header, "Content-Length: 1") // the refusal must not wait for the body
	require.NoError(t, first.Close())
	for _, conn := range queued {
		require.Equal(t, 200, w.read(conn).status)
	}

	w.get(200, root+"events", header)
	w.awaitStreams(1)
	revoked := w.send(root, header)
	w.awaitStreams(2)
	w.editRoute(func(r *v1alpha1.Route) { r.Links = nil })
	require.Equal(t, 401, w.read(revoked).status)
}

// One route fills the gateway. Its own requests, its guest's other route and another guest must still work.
func TestLastingStreamsStarveNobody(t *testing.T) {
	const limit = 8
	for name, open := range map[string]func(*world) net.Conn{
		"WebSockets":      func(w *world) net.Conn { return w.socket(header) },
		"event streams":   func(w *world) net.Conn { return w.send(root+"events", header) },
		"stalled uploads": func(w *world) net.Conn { return w.send("POST "+host+"/upload", header, "Content-Length: 1") },
	} {
		t.Run(name, func(t *testing.T) {
			w := startWith(t, func(g *Gateway) {
				g.limits.MaxRequests, g.limits.RouteConcurrency, g.turnLength = limit, 1, time.Millisecond
			})
			w.deploy("other", "other.example.net")
			w.editInfra(func(i *v1alpha1.Infra) {
				i.Spec.Routes = append(i.Spec.Routes, i.Spec.Routes[0])
				i.Spec.Routes[1].Host = "second.example.net"
			})
			w.await(200, "GET other.example.net/", header)
			w.await(200, "GET second.example.net/", header)
			w.awaitStreams(0)
			var streams []net.Conn
			for i := range limit {
				streams = append(streams, open(w))
				w.awaitLasting(i + 1)
			}
			w.get(503, root+"socket", append([]string{header}, upgrade...)...)
			for i, name := range []string{host, "second.example.net", "other.example.net"} {
				w.get(200, "GET "+name+"/events", header)
				w.closed(streams[i])
			}
			w.awaitStreams(limit)
			require.EqualValues(t, 1, w.count("web").Load())
		})
	}
}

func TestOnlyStalledTransfersTimeOut(t *testing.T) {
	w := startWith(t, func(g *Gateway) { g.limits.StallTimeout = time.Second })
	idle := w.socket(header)
	w.get(200, root+"events", header)
	download := w.get(200, root+"download", header)
	w.get(408, "POST "+host+"/upload", header, "Content-Length: 1")
	w.awaitStreams(2)
	_, err := io.Copy(io.Discard, download.body)
	require.ErrorIs(t, err, syscall.ECONNRESET)
	w.echo(idle)
}

// The budget allows one blocked write, and neither a WebSocket nor a download is read.
func TestBlockedWritesShareABudget(t *testing.T) {
	w := startWith(t, func(g *Gateway) { g.limits.BufferMiB = proxy.WindowMiB })
	idle, unread := w.socket(header), w.socket(header)
	w.get(200, root+"download", header)
	go func() {
		for chunk, err := make([]byte, 1<<16), error(nil); err == nil; {
			_, err = unread.Write(chunk)
		}
	}()
	w.awaitStreams(2)
	w.echo(idle)
}
