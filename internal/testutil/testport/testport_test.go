package testport

import (
	"net"
	"os/exec"
	"sync"
	"testing"
)

// A reserved port cannot be reserved again, even while nothing listens on it.
func TestPortsAreClaimed(t *testing.T) {
	t.Parallel()
	address, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	if err := claim(address); err == nil {
		t.Errorf("%s was reserved twice", address)
	}
	l, err := Relisten(address) // the owner can still listen on it
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

func TestRangesDoNotOverlap(t *testing.T) {
	t.Parallel()
	taken := map[int]bool{}
	for range 40 {
		ports := Range(t)
		for port := ports[0]; port < ports[1]; port++ {
			if taken[port] || port >= first {
				t.Fatalf("port %d of the range %v has another owner", port, ports)
			}
			taken[port] = true
		}
	}
}

// A server can listen on a reserved port repeatedly. The port is outside the ephemeral range.
func TestPorts(t *testing.T) {
	t.Parallel()
	address, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		l, err := Relisten(address)
		if err != nil {
			t.Fatal(err)
		}
		if port := l.Addr().(*net.TCPAddr).Port; port < first || port >= end {
			t.Errorf("port = %d, want one from %d to %d", port, first, end-1)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A new child process briefly inherits its parent's sockets. This test starts child processes
// continuously, and a server must still be able to listen on its reserved port.
func TestAgain(t *testing.T) {
	t.Parallel()
	var started sync.WaitGroup
	done := make(chan struct{})
	for range 4 {
		started.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if err := exec.CommandContext(t.Context(), "true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	defer started.Wait()
	defer close(done)
	for range 500 {
		address, err := Free()
		if err != nil {
			t.Fatal(err)
		}
		for _, listen := range []func(string) (net.Listener, error){
			func(address string) (net.Listener, error) { return net.Listen("tcp4", address) }, // as a server does
			Relisten,
		} {
			l, err := listen(address)
			if err != nil {
				t.Fatal(err)
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
