package harness

import (
	"fmt"
	"io"
	"net"
	"sync"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
)

// Balancer listens on the Service's address. Like kube-proxy, it forwards each new connection to
// the next ready replica, and never moves an established connection. It resets new connections if
// no replica is ready.
type Balancer struct {
	listener net.Listener
	wg       sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	ready map[string]bool
	order []string
	next  int
	conns map[net.Conn]struct{}
	total map[string]int
}

func newBalancer(addr string, backends []string) (*Balancer, error) {
	l, err := net.Listen("tcp4", addr)
	if err != nil {
		return nil, fmt.Errorf("balancer: %w", err)
	}
	b := &Balancer{listener: l, ready: map[string]bool{}, order: backends, conns: map[net.Conn]struct{}{}, total: map[string]int{}}
	b.wg.Go(b.accept)
	return b, nil
}

// Connections returns the number of connections that were forwarded to the replica at addr.
func (b *Balancer) Connections(addr string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.total[addr]
}

// set marks a replica as ready or not ready, and reports whether its state changed.
func (b *Balancer) set(addr string, ready bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	changed := b.ready[addr] != ready
	b.ready[addr] = ready
	return changed
}

func (b *Balancer) isReady(addr string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ready[addr]
}

// close stops the balancer and resets all connections.
func (b *Balancer) close() {
	_ = b.listener.Close()
	b.mu.Lock()
	b.order = nil
	for c := range b.conns {
		testproxy.Reset(c)
	}
	b.mu.Unlock()
	b.wg.Wait()
}

func (b *Balancer) accept() {
	for {
		down, err := b.listener.Accept()
		if err != nil { // The listener was closed.
			return
		}
		b.wg.Go(func() { b.serve(down) })
	}
}

// pick returns the address of the next ready replica, or "" if no replica is ready.
func (b *Balancer) pick() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range b.order {
		addr := b.order[b.next%len(b.order)]
		b.next++
		if b.ready[addr] {
			b.total[addr]++
			return addr
		}
	}
	return ""
}

func (b *Balancer) serve(down net.Conn) {
	addr := b.pick()
	if addr == "" {
		testproxy.Reset(down)
		return
	}
	up, err := net.Dial("tcp4", addr)
	if err != nil {
		testproxy.Reset(down)
		return
	}
	b.track(up, down)
	defer b.forget(up, down)
	var one sync.WaitGroup
	one.Go(func() { forward(up, down) })
	forward(down, up)
	one.Wait()
}

func (b *Balancer) track(conns ...net.Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range conns {
		b.conns[c] = struct{}{}
		if b.order == nil { // The balancer was closed while this connection was being set up.
			testproxy.Reset(c)
		}
	}
}

func (b *Balancer) forget(conns ...net.Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range conns {
		delete(b.conns, c)
		_ = c.Close()
	}
}

// forward copies one direction of a connection. It propagates EOF as a half-close and an error as a
// reset.
func forward(to, from net.Conn) {
	if _, err := io.Copy(to, from); err != nil {
		testproxy.Reset(to)
		testproxy.Reset(from)
		return
	}
	if t, ok := to.(*net.TCPConn); ok {
		_ = t.CloseWrite() // The peer may have disconnected already.
	}
}
