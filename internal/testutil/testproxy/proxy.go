package testproxy

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// all is the key of a fault that applies to every method.
const all = "*"

// Proxy is a running proxy on loopback.
type Proxy struct {
	target *url.URL
	addr   string
	client *http.Client
	wg     sync.WaitGroup

	// connMu is separate from mu, because closing the server waits for callbacks that update conns.
	connMu sync.Mutex
	conns  map[net.Conn]struct{} // all client connections, including hijacked ones

	mu       sync.Mutex // guards the fields below
	server   *http.Server
	faults   map[string]*Fault
	changed  chan struct{} // closed when faults change
	mode     StreamMode
	modes    chan struct{} // closed when mode changes
	calls    map[string]int
	open     map[string]int  // the number of requests in flight, by method
	answered chan struct{}   // closed when a request finishes
	tokens   map[string]bool // The value is true if the token is revoked.
	closed   bool
	closeErr error
}

// New starts a proxy in front of the PDS with the base URL target.
func New(target string) (*Proxy, error) {
	u, err := url.Parse(target)
	if err != nil {
		return nil, fmt.Errorf("target of the proxy: %w", err)
	}
	p := &Proxy{
		target: u, faults: map[string]*Fault{}, calls: map[string]int{}, open: map[string]int{}, tokens: map[string]bool{},
		conns: map[net.Conn]struct{}{}, changed: make(chan struct{}), modes: make(chan struct{}), answered: make(chan struct{}),
		client: &http.Client{
			Transport:     &http.Transport{MaxIdleConnsPerHost: 32, DisableCompression: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	l, err := testport.Listen() // Refused closes this port, and Clear reopens it.
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	p.addr = l.Addr().String()
	p.serve(l)
	return p, nil
}

// URL returns the proxy's base URL, which clients use in place of the PDS's URL.
func (p *Proxy) URL() string { return "http://" + p.addr }

// Set injects a fault into requests for the given methods (NSIDs). If no methods are given, the
// fault applies to all requests except event streams. The fault replaces an earlier fault for the
// same methods. A fault for a specific method takes precedence over a fault for all methods.
func (p *Proxy) Set(f Fault, methods ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(methods) == 0 {
		methods = []string{all}
	}
	for _, m := range methods {
		own := f
		p.faults[m] = &own
	}
	if f.Kind == Revoked {
		for t := range p.tokens {
			p.tokens[t] = true
		}
	}
	p.signalLocked()
	if f.Kind == Refused && methods[0] == all {
		p.stopLocked()
	}
}

// Clear removes all faults. It does not restore revoked tokens or change the stream mode.
func (p *Proxy) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = map[string]*Fault{}
	p.signalLocked()
	if p.server != nil || p.closed {
		return
	}
	l, err := testport.Relisten(p.addr)
	if err != nil {
		p.closeErr = errors.Join(p.closeErr, err) // the test sees refused connections, and Close reports the cause
		return
	}
	p.serveLocked(l)
}

// SetStreams changes what happens to event streams.
func (p *Proxy) SetStreams(m StreamMode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mode = m
	close(p.modes)
	p.modes = make(chan struct{})
}

// Calls returns the number of requests received for a method (NSID), including failed ones.
func (p *Proxy) Calls(method string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[method]
}

// Tokens returns all bearer tokens that the proxy has seen, so that a test can check that none has
// leaked.
func (p *Proxy) Tokens() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make([]string, 0, len(p.tokens))
	for t := range p.tokens {
		out = append(out, strings.TrimPrefix(t, "Bearer "))
	}
	return out
}

// Close stops the proxy and waits until it has stopped.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.faults = map[string]*Fault{}
	p.signalLocked()
	p.mode = StreamCut
	close(p.modes)
	p.modes = make(chan struct{})
	p.stopLocked()
	err := p.closeErr
	p.mu.Unlock()
	p.wg.Wait()
	p.client.CloseIdleConnections()
	return err
}

func (p *Proxy) signalLocked() {
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *Proxy) serve(l net.Listener) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serveLocked(l)
}

func (p *Proxy) serveLocked(l net.Listener) {
	s := &http.Server{
		Handler:           http.HandlerFunc(p.handle),
		ReadHeaderTimeout: time.Minute,
		ConnState:         p.track,
	}
	p.server = s
	p.wg.Go(func() { _ = s.Serve(l) }) // it ends with ErrServerClosed
}

// stopLocked closes the listener and resets every connection.
func (p *Proxy) stopLocked() {
	if p.server == nil {
		return
	}
	p.connMu.Lock()
	for c := range p.conns {
		Reset(c)
	}
	p.connMu.Unlock()
	_ = p.server.Close() // the tests notice any failure
	p.server = nil
}

// The "track" method maintains the set of open connections, so that stopLocked can reset them. The
// HTTP server does not report when a hijacked connection closes. The handler of such a connection
// must therefore call release() to remove the connection from the set.
func (p *Proxy) track(c net.Conn, s http.ConnState) {
	switch s {
	case http.StateNew:
		p.connMu.Lock()
		p.conns[c] = struct{}{}
		p.connMu.Unlock()
	case http.StateClosed:
		p.release(c)
	}
}

func (p *Proxy) release(c net.Conn) {
	p.connMu.Lock()
	defer p.connMu.Unlock()
	delete(p.conns, c)
}

// Reset closes a connection with RST, so that the peer notices at once.
func Reset(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
	_ = c.Close()
}

// The "take" method marks a request as in flight. The request stays in flight until end() is
// called. The method returns the request's fault, and a channel that is closed when the faults
// change.
func (p *Proxy) take(method string, h http.Header) (f Fault, changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls[method]++
	p.open[method]++
	auth := h.Get("Authorization")
	if auth != "" {
		if p.tokens[auth] {
			return Fault{Kind: Revoked}, p.changed
		}
		p.tokens[auth] = false
	}
	for _, name := range []string{method, all} {
		own := p.faults[name]
		if own == nil {
			continue
		}
		f = *own
		if own.Times > 0 {
			if own.Times--; own.Times == 0 {
				delete(p.faults, name)
			}
		}
		break
	}
	if f.Kind == Revoked { // Revoked applies only to the tokens that were known when it was set.
		f.Kind = None
	}
	return f, p.changed
}

// streamMode returns the mode, and a channel that is closed when the mode changes.
func (p *Proxy) streamMode() (StreamMode, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mode, p.modes
}
