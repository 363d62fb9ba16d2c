package harness

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// Lane is a TCP proxy on loopback. A test can cut it to simulate an outage for only the clients
// that use it.
type Lane struct {
	// Addr is the address that the proxy listens on, as HOST:PORT.
	Addr   string
	target string

	mu    sync.Mutex // guards the fields below
	l     net.Listener
	conns []net.Conn
}

// NewLane returns a proxy that forwards connections to the URL's host. The proxy refuses
// connections until Open is called. When the test ends, Cut is called automatically.
func NewLane(t testing.TB, url string) *Lane {
	t.Helper()
	addr, err := testport.Free()
	if err != nil {
		t.Fatal(err)
	}
	n := newLane(addr, url)
	t.Cleanup(n.Cut)
	return n
}

func newLane(addr, url string) *Lane {
	return &Lane{Addr: addr, target: url[strings.LastIndex(url, "/")+1:]}
}

// Open starts accepting connections. It does nothing if the lane is already open.
func (n *Lane) Open(t testing.TB) {
	t.Helper()
	if err := n.open(); err != nil {
		t.Fatal(err)
	}
}

func (n *Lane) open() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.l != nil {
		return nil
	}
	l, err := testport.Relisten(n.Addr)
	if err != nil {
		return err
	}
	n.l = l
	go n.accept(l)
	return nil
}

// accept forwards connections until the lane is cut.
func (n *Lane) accept(l net.Listener) {
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp4", n.target)
		if err != nil {
			_ = in.Close()
			continue
		}
		n.mu.Lock()
		if n.l != l { // The lane was cut while this connection was being set up.
			_, _ = in.Close(), out.Close()
			n.mu.Unlock()
			return
		}
		n.conns = append(n.conns, in, out)
		n.mu.Unlock()
		for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
			go func() {
				_, _ = io.Copy(pair[0], pair[1]) // The connection is closed after EOF and errors alike.
				_ = pair[0].Close()
			}()
		}
	}
}

// Cut closes all connections, and refuses new ones until Open is called.
func (n *Lane) Cut() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.l != nil {
		_ = n.l.Close()
	}
	for _, c := range n.conns {
		_ = c.Close()
	}
	n.l, n.conns = nil, nil
}
