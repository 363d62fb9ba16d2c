package testport

import (
	"net"
	"os/exec"
	"sync"
	"testing"
)

// What one process has got no other gets, also while nothing listens there.
func TestPortsAreClaimed(t *testing.T) {
	t.Parallel()
	address, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	if err := claim(address); err == nil {
		t.Errorf("%s was given away twice", address)
	}
	l, err := Again(address) // its server
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

// What is free can be listened at, again and again, and isn't one that others get.
func TestPorts(t *testing.T) {
	t.Parallel()
	address, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		l, err := Again(address)
		if err != nil {
			t.Fatal(err)
		}
		if port := l.Addr().(*net.TCPAddr).Port; port < first || port >= end {
			t.Errorf("port %d", port)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Processes that start meanwhile keep a port for a moment, and no server from it.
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
			Again,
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
