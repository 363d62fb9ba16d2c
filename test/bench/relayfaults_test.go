package bench

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkRelayAfterANewAddress silently drops the tunnel's connections to the relay, and measures
// how long the tunnel takes to recover. Connections are dropped in this way when the host gets a
// new public address.
//
// The baseline is the time until the same sshd frees the port of a dropped `ssh -R` client. That
// client never reconnects. The time can vary by a whole keepalive interval, because sshd rounds its
// timer to seconds. The baseline is therefore the median of three such clients.
func BenchmarkRelayAfterANewAddress(b *testing.B) {
	const allowance = 15 * time.Second
	server, guest, ours, theirs := startRelay(b), serveEcho(b), reservePort(b), []int{reservePort(b), reservePort(b), reservePort(b)}
	router := startRouter(b, server.port)
	server.port = router.port
	for _, port := range theirs {
		server.forward(b, port, guest)
	}
	server.tunnel(b, guest, ours)
	require.NoError(b, echo(ours, time.Minute))

	router.changeAddress()
	changed := time.Now()
	var recovery time.Duration
	var releases []time.Duration
	lost := false
	// To detect that sshd has freed a port, try to listen on the port. Connecting to the port
	// instead would restart sshd's timeout.
	testwait.Within(b, 20*time.Minute, "the tunnel and the release of the baseline's ports", func() error {
		theirs = slices.DeleteFunc(theirs, func(port int) bool {
			listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
			if err == nil {
				releases = append(releases, time.Since(changed))
			}
			return err == nil && listener.Close() == nil
		})
		err := server.err()
		if lost = lost || err != nil; lost && err == nil && recovery == 0 && echo(ours, time.Minute) == nil {
			recovery = time.Since(changed)
		}
		if recovery == 0 || len(theirs) > 0 {
			return fmt.Errorf("the ports %v are held, and the tunnel reports: %w", theirs, err)
		}
		return nil
	})
	timeout := releases[len(releases)/2]
	b.Logf("sshd released the baseline's ports after %v", releases)

	row := measure.Row{
		What: "Time until a guest is reachable after a new public address", Ours: recovery.Round(time.Second).String(),
		Theirs: "the relay's own timeout: " + timeout.Round(time.Second).String(),
		Ratio:  recovery.Seconds() / timeout.Seconds(), Goal: measure.Allowing(timeout, allowance), Where: "waiting until sshd releases the ports",
	}
	row.Log(b)
	relayed = append(relayed, row)
}

// BenchmarkRelayWithABusyGuest opens enough connections to one guest to exceed the open-file limit
// of the relay's sshd.
func BenchmarkRelayWithABusyGuest(b *testing.B) {
	const flood, attempts = 1500, 10
	server, busy, other := startRelay(b), reservePort(b), reservePort(b)
	server.tunnel(b, serveEcho(b), busy, other)
	for range flood {
		conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", busy), 5*time.Second)
		if err != nil { // The relay has stopped accepting connections.
			break
		}
		b.Cleanup(func() { _ = conn.Close() })
	}
	failed := 0
	for range attempts {
		if echo(other, 5*time.Second) != nil {
			failed++
		}
	}
	row := measure.Row{
		What: fmt.Sprintf("Failed connections to a guest after %d connections to another guest", flood), Ours: fmt.Sprint(failed),
		Theirs: fmt.Sprint(attempts, " attempts"), Ratio: float64(failed) / attempts, Goal: "≤ 0", Where: "the file limit of sshd",
	}
	row.Log(b)
	relayed = append(relayed, row)
}

// router forwards connections to a port.
type router struct {
	port int

	mu    sync.Mutex
	conns []net.Conn
}

func startRouter(b *testing.B, to int) *router {
	b.Helper()
	r := &router{}
	r.port = serveEach(b, func(inside net.Conn) {
		outside, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", to))
		if err != nil {
			return
		}
		defer outside.Close() //nolint:errcheck // the benchmark has ended
		r.mu.Lock()
		r.conns = append(r.conns, inside, outside)
		r.mu.Unlock()
		go func() { _, _ = io.Copy(outside, inside) }()
		_, _ = io.Copy(inside, outside)
		<-b.Context().Done()
	}).Port
	return r
}

// changeAddress stops forwarding on the open connections, without notifying either side.
func (r *router) changeAddress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, conn := range r.conns {
		_ = conn.SetDeadline(time.Unix(1, 0)) // it interrupts the copying
	}
}

// serveEach listens on a new port. For each connection, it calls handle and then closes the
// connection.
func serveEach(b *testing.B, handle func(net.Conn)) *net.TCPAddr {
	b.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	b.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				handle(conn)
				_ = conn.Close()
			}()
		}
	}()
	return listener.Addr().(*net.TCPAddr)
}

func serveEcho(b *testing.B) (address string) {
	b.Helper()
	return serveEach(b, func(conn net.Conn) { _, _ = io.Copy(conn, struct{ io.Reader }{conn}) }).String()
}

// echo sends a byte to a port of the relay, and waits until the byte is echoed back.
func echo(port int, timeout time.Duration) error {
	conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), timeout)
	if err != nil {
		return err
	}
	_, err = conn.Write([]byte{0})
	return errors.Join(err, conn.SetDeadline(time.Now().Add(timeout)), readAll(conn, []byte{0}), conn.Close())
}
