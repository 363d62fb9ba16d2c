//go:build linux

package tests3

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"
	"time"
)

// DefaultDelay is how long each request waits, until a test calls SetDelay.
const DefaultDelay = 25 * time.Millisecond

// Proxy makes a server look distant and busy. It does not limit the bandwidth.
type Proxy struct {
	forward http.Handler

	mu       sync.Mutex
	delay    time.Duration
	share    float64
	random   *rand.Rand
	failures int
}

func newProxy(t testing.TB, address string) *Proxy {
	transport := &http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true}
	t.Cleanup(transport.CloseIdleConnections)
	// This kind of proxy keeps the header Host, which the signature covers.
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	forward.Transport = transport
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {
		panic(http.ErrAbortHandler) // A stopped server sends no response.
	}
	return &Proxy{forward: forward, delay: DefaultDelay, random: rand.New(rand.NewPCG(1, 2))}
}

// SetDelay sets how long each later request waits.
func (p *Proxy) SetDelay(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = delay
}

// SetFailureShare answers a share of the later requests, from 0 to 1, with 503 SlowDown. A fixed seed selects them.
func (p *Proxy) SetFailureShare(share float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.share = share
}

// Failures returns the number of requests that the proxy has failed.
func (p *Proxy) Failures() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failures
}

func (p *Proxy) next() (delay time.Duration, fails bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if fails = p.share > 0 && p.random.Float64() < p.share; fails {
		p.failures++
	}
	return p.delay, fails
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	delay, fails := p.next()
	select {
	case <-time.After(delay):
	case <-r.Context().Done():
		return
	}
	if !fails {
		p.forward.ServeHTTP(w, r)
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // An upload would otherwise see a reset instead of the status.
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>")
}
