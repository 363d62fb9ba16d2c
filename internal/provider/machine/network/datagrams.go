package network

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/time/rate"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// idle is how long a UDP flow lasts without a datagram in either direction.
const idle = 2 * time.Minute

// flowRate limits how fast a machine opens UDP flows. The host's firewall tracks a flow for up to two minutes after
// it was closed, and cannot evict one that got replies. With the default of 1,024 connections, a machine can open 64
// flows a second and 4,096 at once, which fills less than a fifth of the usual table of 65,536 entries.
func flowRate(connections int) *rate.Limiter {
	if connections == 0 {
		return rate.NewLimiter(rate.Inf, 0)
	}
	connections = max(connections, 256) // A low limit must not break DNS.
	return rate.NewLimiter(rate.Limit(connections)/16, 4*connections)
}

// flow relays the datagrams between one port of the machine and one destination.
type flow struct {
	here, there net.Conn
	// used is the time of the last datagram, in nanoseconds since the Unix epoch.
	used atomic.Int64
}

func (f *flow) close() { _, _ = f.here.Close(), f.there.Close() }

// flowTable contains the open flows. UDP does not announce the end of a flow, so the table can fill
// up. In that case, a new flow replaces the flow that has been idle the longest.
type flowTable struct {
	limit int // zero means no limit
	idle  time.Duration

	mu   sync.Mutex
	open map[*flow]struct{}
}

func (t *flowTable) add(f *flow) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.limit > 0 && len(t.open) >= t.limit {
		var oldest *flow
		for other := range t.open {
			if oldest == nil || other.used.Load() < oldest.used.Load() {
				oldest = other
			}
		}
		oldest.close()
		delete(t.open, oldest)
	}
	f.used.Store(time.Now().UnixNano())
	t.open[f] = struct{}{}
}

func (t *flowTable) remove(f *flow) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f.close()
	delete(t.open, f)
}

func (t *flowTable) closeAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for f := range t.open {
		f.close()
	}
}

// exchange opens a flow for a datagram that the machine has sent. Dialing a UDP address does not
// block.
func (n *Network) exchange(r *udp.ForwarderRequest) {
	if !n.newFlows.Allow() {
		return
	}
	target := n.target("udp", r.ID())
	if target == "" {
		return
	}
	var queue waiter.Queue
	endpoint, failed := r.CreateEndpoint(&queue)
	if failed != nil {
		return
	}
	there, err := n.dial(context.Background(), "udp", target)
	if err != nil {
		endpoint.Close()
		return
	}
	f := &flow{here: gonet.NewUDPConn(&queue, endpoint), there: there}
	// The first datagram is already queued. It is sent synchronously, because a burst of new flows
	// can evict this flow before its goroutines run.
	buffer := make([]byte, maxFrame)
	if f.here.SetReadDeadline(time.Now().Add(10*time.Millisecond)) == nil {
		if size, err := f.here.Read(buffer); err == nil {
			_, _ = there.Write(buffer[:size]) // datagrams can be lost
		}
	}
	n.flows.add(f)
	go n.flows.relay(f, f.here, f.there, buffer)
	go n.flows.relay(f, f.there, f.here, make([]byte, maxFrame))
}

// relay copies datagrams in one direction until the flow is closed or idle.
func (t *flowTable) relay(f *flow, from, to net.Conn, buffer []byte) {
	defer t.remove(f)
	for {
		deadline := time.Unix(0, f.used.Load()).Add(t.idle)
		if !time.Now().Before(deadline) || from.SetReadDeadline(deadline) != nil {
			return
		}
		size, err := from.Read(buffer)
		var timeout net.Error
		switch {
		case err == nil:
			f.used.Store(time.Now().UnixNano())
			_, _ = to.Write(buffer[:size]) // datagrams can be lost
		case errors.As(err, &timeout) && timeout.Timeout():
			// Keep going. Only this direction has timed out, and the other direction may have been
			// active.
		case !errors.Is(err, syscall.ECONNREFUSED): // the destination may start listening later
			return
		}
	}
}
