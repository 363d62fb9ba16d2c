package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const photoBytes, videoBytes = 2_500_000, 20 << 20

var zeros = make([]byte, videoBytes)

// album is a service behind the gateway of a server with 2 GiB of memory.
type album struct {
	*world
	tls    *tls.Config
	worker sync.Mutex
}

func startAlbum(t *testing.T) *album {
	a := &album{}
	a.world, a.tls = startPublic(t, func(g *Gateway) { g.limits = LimitsWithin(256 << 20) })
	service := httptest.NewServer(a)
	t.Cleanup(service.Close)
	t.Cleanup(service.CloseClientConnections)
	a.editRoute(func(r *v1alpha1.Route) { r.Port = int32(service.Listener.Addr().(*net.TCPAddr).Port) })
	a.await(http.StatusNoContent, root+"ready", header)
	return a
}

// ServeHTTP answers /N with N bytes, after it has read the request's body. The query can ask for the only worker, or for chunks.
func (a *album) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if query.Has("worker") {
		a.worker.Lock()
		defer a.worker.Unlock()
	}
	switch r.URL.Path {
	case "/ready":
		w.WriteHeader(http.StatusNoContent)
	case "/events", "/lines":
		if r.URL.Path == "/events" {
			w.Header().Set("Content-Type", "text/event-stream")
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	default:
		size, _ := strconv.Atoi(r.URL.Path[1:])
		received, _ := io.Copy(io.Discard, r.Body)
		w.Header().Set("Received", fmt.Sprint(received))
		if !query.Has("chunked") {
			w.Header().Set("Content-Length", strconv.Itoa(size))
		}
		_, _ = w.Write(zeros[:size])
	}
}

// slowLink reads 20 Mbit/s until some time.
type slowLink struct {
	net.Conn
	until time.Time
}

func (c slowLink) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if time.Now().Before(c.until) {
		time.Sleep(time.Duration(n) * time.Second / 2_500_000)
	}
	return n, err
}

// browser has six connections over HTTP/1.1, or one over HTTP/2.
type browser struct {
	http.RoundTripper
	version int
}

func (a *album) newBrowser(version int, slowFor time.Duration) browser {
	until := time.Now().Add(slowFor)
	transport := &http.Transport{
		TLSClientConfig: a.tls.Clone(), ForceAttemptHTTP2: version == 2, MaxConnsPerHost: 6, MaxIdleConnsPerHost: 6,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 256 << 10},
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			conn, err := net.Dial("tcp", a.gateway.public.Secure.Addr().String())
			return slowLink{conn, until}, err
		},
	}
	a.Cleanup(transport.CloseIdleConnections)
	if version == 1 {
		return browser{transport, version}
	}
	conn, err := transport.NewClientConn(a.Context(), "https", host+":443")
	require.NoError(a, err)
	a.Cleanup(func() { _ = conn.Close() })
	b := browser{conn, version}
	require.NoError(a, b.transfer(a.Context(), "/1", 0)) // It learns the server's settings.
	return b
}

// open returns the body of a response whose request has arrived whole.
func (b browser) open(ctx context.Context, target string, upload int) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+host+target, bytes.NewReader(zeros[:upload]))
	if err != nil {
		return nil, err
	}
	if upload > 0 {
		request.Method = http.MethodPost
	}
	request.Header.Set(proxy.TokenHeader, token)
	response, err := b.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	received, _ := strconv.Atoi(response.Header.Get("Received"))
	if response.StatusCode != http.StatusOK || response.ProtoMajor != b.version || received != upload {
		_ = response.Body.Close()
		return nil, fmt.Errorf("got %s over %s after %d bytes", response.Status, response.Proto, received)
	}
	return response.Body, nil
}

func (b browser) transfer(ctx context.Context, target string, upload int) error {
	body, err := b.open(ctx, target, upload)
	if err != nil {
		return err
	}
	defer body.Close() //nolint:errcheck // it is only read
	_, err = io.Copy(io.Discard, body)
	return err
}

func TestTransfersWorkOverBothProtocols(t *testing.T) {
	photo := fmt.Sprint("/", photoBytes)
	for name, c := range map[string]struct {
		visitors, requests, upload int
		target                     string
		slowFor                    time.Duration
	}{
		"large uploads to one worker":      {visitors: 1, requests: 5, upload: videoBytes, target: "/0?worker"},
		"five visitors upload":             {visitors: 5, requests: 10, upload: 1 << 20, target: "/0?worker"},
		"more photos than streams":         {visitors: 1, requests: 140, target: photo, slowFor: time.Second},
		"photos without a length":          {visitors: 1, requests: 70, target: photo + "?chunked", slowFor: time.Second},
		"five visitors load from a worker": {visitors: 5, requests: 20, target: photo + "?worker", slowFor: 2 * time.Second},
	} {
		for _, version := range []int{1, 2} {
			t.Run(fmt.Sprint(name, " over HTTP/", version), func(t *testing.T) {
				a := startAlbum(t)
				ctx, cancel := context.WithTimeout(t.Context(), 3*testwait.Timeout)
				defer cancel()
				pausedVideo, err := a.newBrowser(1, 0).open(ctx, fmt.Sprint("/", videoBytes), 0)
				require.NoError(t, err)
				defer pausedVideo.Close() //nolint:errcheck // it is only read
				var transfers sync.WaitGroup
				for range c.visitors {
					b := a.newBrowser(version, c.slowFor)
					for range c.requests {
						transfers.Go(func() { assert.NoError(t, b.transfer(ctx, c.target, c.upload)) })
					}
				}
				transfers.Wait()
				_, err = io.Copy(io.Discard, pausedVideo)
				require.NoError(t, err, "another visitor has paid for the transfers")
			})
		}
	}
}

func TestAPageLoadsBesideTenEventStreams(t *testing.T) {
	a := startAlbum(t)
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Timeout)
	defer cancel()
	b := a.newBrowser(2, 0)
	for range 10 {
		for _, target := range []string{"/events", "/lines"} {
			_, err := b.open(ctx, target, 0) // The context ends it.
			require.NoError(t, err)
		}
	}
	require.NoError(t, b.transfer(ctx, fmt.Sprint("/", photoBytes), 0))
	a.awaitStreams(20)
}
