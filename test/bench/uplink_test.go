package bench

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// uplinkRate is the speed of an uplink in each direction, in bytes per second.
	uplinkRate = 20_000_000 / 8
	// uplinkQueue is how much data can wait for the link, expressed as the time to send that data.
	uplinkQueue = 50 * time.Millisecond
)

// uplink forwards TCP connections with a round trip of linkDelay. All connections share uplinkRate.
// The link loses no packets and has no slow start.
type uplink struct {
	// carried counts the bytes in both directions.
	carried atomic.Int64
	// exempt is the number of bytes that may still pass without a delay.
	exempt atomic.Int64

	mu sync.Mutex // guards idleAt
	// idleAt is the time at which each direction will have sent its queue.
	idleAt [2]time.Time
}

// unlimited lifts the link's limits while f runs.
func (l *uplink) unlimited(f func()) {
	l.exempt.Store(1 << 60)
	defer l.exempt.Store(0)
	f()
}

// serve forwards each connection to the target until the listener is closed.
func (l *uplink) serve(listener net.Listener, target string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer near.Close()    //nolint:errcheck // both directions have ended
			time.Sleep(linkDelay) // the TCP handshake
			far, err := net.Dial("tcp", target)
			if err != nil {
				return
			}
			defer far.Close() //nolint:errcheck // both directions have ended
			var wg sync.WaitGroup
			wg.Go(func() { l.carry(far, near, 0) })
			l.carry(near, far, 1)
			wg.Wait()
		}()
	}
}

// carry copies one direction of a connection.
func (l *uplink) carry(to, from net.Conn, direction int) {
	type segment struct {
		data    []byte
		arrival time.Time
	}
	inFlight := make(chan segment, 256)
	go func() {
		defer close(inFlight)
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			arrival := l.schedule(n, direction)
			inFlight <- segment{bytes.Clone(buffer[:n]), arrival}
			time.Sleep(time.Until(arrival) - linkDelay/2 - uplinkQueue)
		}
	}()
	for s := range inFlight {
		time.Sleep(time.Until(s.arrival))
		if _, err := to.Write(s.data); err != nil {
			_ = from.Close() // this ends the reader
		}
	}
	_ = to.(*net.TCPConn).CloseWrite() // the peer may have closed the connection
}

// schedule queues n bytes, and returns the time of their arrival.
func (l *uplink) schedule(n, direction int) time.Time {
	l.carried.Add(int64(n))
	now := time.Now()
	if l.exempt.Add(-int64(n)) > 0 {
		return now
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	idleAt := &l.idleAt[direction]
	if idleAt.Before(now) {
		*idleAt = now
	}
	*idleAt = idleAt.Add(time.Duration(n) * time.Second / uplinkRate)
	return idleAt.Add(linkDelay / 2)
}
