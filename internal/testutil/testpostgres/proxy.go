package testpostgres

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

// Proxy forwards connections to a Server. It can simulate a network failure by silently dropping a
// connection's traffic.
type Proxy struct {
	// DSN is the address of the database through the proxy.
	DSN string

	trigger atomic.Pointer[trigger]
}

type trigger struct {
	text  []byte
	kind  byte
	fired chan struct{}
}

// Proxy starts a proxy that ends with the test.
func (s *Server) Proxy(t testing.TB) *Proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	// In the query mode "exec", each request contains the text of its SQL statements. The Silence
	// method needs that text to recognize a request.
	p := &Proxy{DSN: fmt.Sprintf("postgres://postgres@%s/postgres?sslmode=disable&default_query_exec_mode=exec", l.Addr())}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", filepath.Join(s.dir, ".s.PGSQL."+s.port))
			if err != nil {
				_ = client.Close()
				continue
			}
			running.Go(func() {
				_, _ = io.Copy(client, server)
				_ = client.Close()
			})
			running.Go(func() {
				if silenced := p.forward(client, server); silenced {
					<-t.Context().Done()
				}
				_ = server.Close()
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
	})
	return p
}

// Silence makes one connection fail silently. The proxy first waits until a client sends a message
// that contains the given text. It then stops forwarding at that client's next protocol message of
// the given kind. From then on, the server receives nothing, not even the closing of the
// connection. The returned channel is closed when forwarding stops.
func (p *Proxy) Silence(text string, kind byte) <-chan struct{} {
	next := &trigger{[]byte(text), kind, make(chan struct{})}
	p.trigger.Store(next)
	return next.fired
}

func (p *Proxy) forward(client io.Reader, server io.Writer) (silenced bool) {
	const cancelRequest = "\x04\xd2\x16\x2e"
	var seen *trigger
	for header := make([]byte, 4); ; header = make([]byte, 5) { // the first message has no kind
		if _, err := io.ReadFull(client, header); err != nil {
			return false
		}
		body := make([]byte, binary.BigEndian.Uint32(header[len(header)-4:])-4)
		if _, err := io.ReadFull(client, body); err != nil || len(header) == 4 && bytes.HasPrefix(body, []byte(cancelRequest)) {
			return false // a failed network loses cancel requests too
		}
		if next := p.trigger.Load(); next != nil && bytes.Contains(body, next.text) {
			seen = next
		}
		if seen != nil && header[0] == seen.kind && p.trigger.CompareAndSwap(seen, nil) {
			close(seen.fired)
			return true
		}
		if _, err := (&net.Buffers{header, body}).WriteTo(server); err != nil {
			return false
		}
	}
}
