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
	"time"
)

// The ports are below those that systems give away by themselves: while nothing listens
// at one, neither a server on any port nor a client's connection takes it.
const (
	first = 10_000
	end   = 32_000
	tries = 100
)

// claims are the UDP ports of the numbers that this process has given away. They are held
// until it ends, so that no other process's tests get one whose server is down.
var claims struct {
	sync.Mutex
	held []net.PacketConn
}

// Listen listens at a free port of 127.0.0.1, which stays this process's own.
func Listen() (net.Listener, error) {
	address, err := Free()
	if err != nil {
		return nil, err
	}
	return Again(address)
}

// Free is the address of a free port of 127.0.0.1, which stays this process's own.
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

// A process that starts has copies of all sockets of its parent until the kernel has closed
// them, a moment after its program has begun. So a port at which somebody has listened isn't
// free at once when that ends.

// vacant fails where somebody listens at an address. It doesn't listen itself: a copy of a
// socket that doesn't is in nobody's way.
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

// Await returns once nobody listens at an address that Listen or Free gave this process.
func Await(address string) error {
	for begin := time.Now(); ; time.Sleep(time.Millisecond) {
		err := vacant(address)
		if err == nil || !errors.Is(err, syscall.EADDRINUSE) || time.Since(begin) > patience {
			return err
		}
	}
}

// Again listens at an address that Listen or Free gave this process.
func Again(address string) (net.Listener, error) {
	if err := Await(address); err != nil {
		return nil, err
	}
	return net.Listen("tcp4", address)
}

// patience is longer than any process takes to start.
const patience = time.Minute
