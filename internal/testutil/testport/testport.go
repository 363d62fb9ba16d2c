// Package testport allocates loopback ports for test servers that restart on the same port.
package testport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Ports are allocated from a range below the ephemeral port range. The kernel therefore cannot
// assign a stopped test server's port to another listener or to an outgoing connection.
const (
	first = 20_000
	end   = 30_000
	tries = 100
)

// Range allocates blocks of ports from firstRange up to first.
const (
	firstRange = 10_000
	rangeSize  = 40
)

// claims holds a UDP socket for each port number that this process has allocated. The socket tells
// other test processes that the TCP port with the same number is taken. It stays open until this
// process exits, so the port stays reserved while the test server is stopped.
var claims struct {
	sync.Mutex
	held []net.PacketConn
}

// Listen listens on a free port of 127.0.0.1, and reserves the port for this process.
func Listen() (net.Listener, error) {
	address, err := Free()
	if err != nil {
		return nil, err
	}
	return Relisten(address)
}

// Free reserves a free port of 127.0.0.1 for this process, and returns its address.
func Free() (string, error) {
	var last error
	for range tries {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(first+rand.IntN(end-first)))
		if last = claim(address); last == nil {
			return address, nil
		}
	}
	return "", fmt.Errorf("no free port of loopback in %d tries: %w", tries, last)
}

// Range reserves ports for a provider's guests until the test ends. The second value is excluded. In a
// shared range, another test's provider could take the port of a stopped guest.
func Range(t testing.TB) [2]int {
	t.Helper()
	for _, block := range rand.Perm((first - firstRange) / rangeSize) {
		port := firstRange + block*rangeSize
		if udp, err := net.ListenPacket("udp4", net.JoinHostPort("127.0.0.1", strconv.Itoa(port))); err == nil {
			t.Cleanup(func() { _ = udp.Close() })
			return [2]int{port, port + rangeSize}
		}
	}
	t.Fatal("all ranges of ports are reserved")
	return [2]int{}
}

func claim(address string) error {
	udp, err := net.ListenPacket("udp4", address)
	if err != nil {
		return err
	}
	if err := vacant(address); err != nil {
		return errors.Join(err, udp.Close())
	}
	claims.Lock()
	defer claims.Unlock()
	claims.held = append(claims.held, udp)
	return nil
}

// A forked child has copies of all its parent's sockets until the kernel closes them, shortly after
// exec. A port can therefore stay in use for a moment after its listener is closed.

// vacant returns an error if a socket listens on address. It checks this by binding a test socket,
// which never listens. If a child process inherits a copy of the test socket, the copy therefore
// cannot block the port.
func vacant(address string) error {
	a, err := net.ResolveTCPAddr("tcp4", address)
	if err != nil {
		return err
	}
	syscall.ForkLock.RLock()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return fmt.Errorf("socket: %w", err)
	}
	defer syscall.Close(socket) //nolint:errcheck // nothing was written
	if err := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return fmt.Errorf("socket: %w", err)
	}
	if err := syscall.Bind(socket, &syscall.SockaddrInet4{Port: a.Port, Addr: [4]byte(a.IP.To4())}); err != nil {
		return fmt.Errorf("port %d: %w", a.Port, err)
	}
	return nil
}

// Await waits until nothing listens on an address that Listen or Free returned.
func Await(address string) error {
	for begin := time.Now(); ; time.Sleep(time.Millisecond) {
		err := vacant(address)
		if err == nil || !errors.Is(err, syscall.EADDRINUSE) || time.Since(begin) > awaitTimeout {
			return err
		}
	}
}

// Relisten listens on an address that Listen or Free returned earlier.
func Relisten(address string) (net.Listener, error) {
	if err := Await(address); err != nil {
		return nil, err
	}
	return net.Listen("tcp4", address)
}

// awaitTimeout is longer than any process takes to start.
const awaitTimeout = time.Minute
