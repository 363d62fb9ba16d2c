package proxy

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Each case ends the connection after it has returned to its pool, and before its request has the response.
func TestAResponseWithoutABodyOutlivesItsConnection(t *testing.T) {
	send := func(ctx context.Context, p *Proxy, method string) int {
		w := httptest.NewRecorder()
		p.Serve(w, httptest.NewRequestWithContext(ctx, method, "/", nil), 80)
		return w.Code
	}
	for name, disturb := range map[string]func(*Proxy, string){
		"a probe": func(p *Proxy, _ string) { p.Close() },
		"a canceled request": func(p *Proxy, method string) {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			defer func() { _ = recover() }() // A canceled request aborts its handler.
			send(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { cancel() }}), p, method)
		},
	} {
		for _, method := range []string{http.MethodGet, http.MethodDelete} {
			t.Run(name+" during a "+method, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p, open := proxyWithoutContent(t)
					ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{PutIdleConn: func(error) {
						go disturb(p, method)
						time.Sleep(time.Millisecond)
					}})
					require.Equal(t, http.StatusNoContent, send(ctx, p, method))
					if synctest.Wait(); name == "a probe" {
						require.Zero(t, open.Load(), "the idle connection is still open")
					}
				})
			})
		}
	}
}

func TestSlowHeadersKeepNoIdleConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, open := proxyWithoutContent(t)
		slow := httptest.NewRecorder()
		var serving sync.WaitGroup
		serving.Go(func() { p.Serve(slow, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/hints", nil), 80) })
		synctest.Wait()
		p.Serve(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), 80)
		require.EqualValues(t, 2, open.Load())

		p.Close()
		synctest.Wait()
		require.EqualValues(t, 1, open.Load())
		serving.Wait()
		require.Equal(t, http.StatusNoContent, slow.Code)
	})
}

// proxyWithoutContent leads to a service that always answers with status 204. For the path /hints, it sends early hints
// a second before that. It also returns the number of open connections.
func proxyWithoutContent(t *testing.T) (*Proxy, *atomic.Int32) {
	listener, open := make(pipes), new(atomic.Int32)
	service := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/hints" {
				w.WriteHeader(http.StatusEarlyHints)
				time.Sleep(time.Second)
			}
			w.WriteHeader(http.StatusNoContent)
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			open.Add(map[http.ConnState]int32{http.StateNew: 1, http.StateClosed: -1}[state])
		},
	}
	go service.Serve(listener) //nolint:errcheck // it ends with Close
	t.Cleanup(func() {
		_ = service.Close()
		time.Sleep(time.Minute)
	})
	return New(func(context.Context, int) (net.Conn, error) { return listener.dial(), nil }, Trusted{}), open
}
